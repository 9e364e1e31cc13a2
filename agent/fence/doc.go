// Package fence stops pods that must not run twice when their node is cut off.
//
// Such a pod has a deadline, on a clock that also counts while the machine sleeps. The agent extends the deadline as long as
// the servers or its witnesses confirm the node. The pod's shim enforces it, so it also holds if the agent is dead, hangs or
// is cut off. See internal/contract/nodes/fence for the rules that agents and servers share.
//
// Any goroutine may use a Fence.
package fence
