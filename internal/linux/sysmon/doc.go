// Package sysmon makes the monitor thread of Go's runtime wake less often.
//
// That thread sleeps for 20 µs at a time while a process makes system calls. In a virtual machine, its timers take up to a tenth
// of the CPU time of a server, an agent, a shim or a container's init.
package sysmon
