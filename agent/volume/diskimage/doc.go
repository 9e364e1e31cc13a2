// Package diskimage creates, grows and copies disk images, and formats, mounts and freezes their file systems.
// It knows nothing about records or pods. It runs the programs of e2fsprogs, xfsprogs and util-linux.
//
// Invariants:
//
//   - The host's file system has reserved every block of an image, and shares none with another file. So a full host fails no write.
//   - An image gets its final name only when it is complete and synced to the disk.
//   - A program that works on a file system is never killed, and outlives the agent. It holds its device exclusively.
//   - A frozen file system is always thawed, even if the agent is killed.
//
// The caller serializes the calls for one image.
package diskimage
