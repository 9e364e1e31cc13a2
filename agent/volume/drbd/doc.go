// Package drbd drives the kernel's DRBD 8.4 with drbdsetup and drbdmeta. It decides nothing: package mirror does.
//
//	disk image  -> loop device --.
//	                              >-- /dev/drbdMINOR --TCP--> the peer
//	metadata    -> loop device --'
//
// The kernel asks a program before it writes without its peer, and before a resync overwrites its disk.
// That program is a shell script, which waits at a named pipe for the answer to its Call. So a Call outlives the agent.
//
// All state is in the kernel and in the metadata. Each Command may be repeated.
package drbd
