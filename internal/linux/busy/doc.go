// Package busy retries system calls that fail because a mount or a device is in use for a moment.
//
// This happens even if nothing else uses the mount or device. Between fork and exec, every child process holds a copy of all
// of its parent's open files, including the ones that the parent has closed since the fork. udev also opens every device
// that changes, and the kernel destroys mount namespaces asynchronously.
package busy
