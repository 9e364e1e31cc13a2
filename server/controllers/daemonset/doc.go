// Package daemonset keeps one pod of a DaemonSet on each node that the pod fits.
//
// A plan creates the missing pods and deletes the surplus ones. A node affinity pins each new pod, and the scheduler
// binds it. Daemon pods tolerate the taints of an unhealthy node. A rolling update deletes old pods within
// maxUnavailable, or with maxSurge creates the new pod first.
//
// A failed pod is not replaced until ten seconds after its creation, so a node that rejects the pod does not cause a busy
// loop.
//
// The controller holds no state.
package daemonset
