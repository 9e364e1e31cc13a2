// Package loop attaches files to loop devices. The devices use direct I/O, have 512-byte sectors, and reject discards.
//
// Invariants:
//
//   - A file has at most one device. The device holds a lock on the file, so this is true across processes and their crashes.
//   - A device stays until Detach or a reboot.
//   - No request to a device frees a block of its file.
//   - Attach adds a new device to the kernel, and Detach removes it. The kernel keeps a device's settings for its next user.
//
// Calls for different files may be concurrent.
package loop
