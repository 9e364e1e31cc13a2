// Package drbd controls the kernel's DRBD 8.4 through drbdsetup and drbdmeta. It only runs commands; package replicated
// decides which ones.
//
//	disk image  -> loop device --.
//	                              >-- /dev/drbdMINOR --TCP--> the peer
//	metadata    -> loop device --'
//
// The kernel runs a handler program to ask for permission before it writes without its peer, and before a resync overwrites
// its disk. Holt's handler is a shell script that waits on a named pipe for the answer, so a pending Call survives a
// restart of the agent. An enforcing SELinux keeps the kernel from running it, so no copy is attached or connected then.
//
// All state is in the kernel and in the metadata, and every Command is safe to repeat.
package drbd
