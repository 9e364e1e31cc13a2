// Package kernel checks, when an agent starts, that the running kernel can run pods. It also records the
// forwarding settings that the agent found, for holt reset, and enlarges the neighbor table for a large cluster.
//
// It probes system calls and does not compare versions, because distributions backport calls to older kernels.
// The probes pass invalid arguments and change nothing. Check may be called from any goroutine.
package kernel
