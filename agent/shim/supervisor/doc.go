// Package supervisor implements the shim. It owns one pod's namespaces
// and containers, through libcontainer, and serves requests on a socket.
//
//	created --Start--> running --exit--> exited --Remove--> (gone)
//	   '-------------- exit ---------------^
//
// Invariants:
//   - An exit is on the disk before a client learns of it, and the container's log is complete by then.
//   - A status only moves forward, and its times never change once set.
//   - All containers are forked from one thread that lives as long as the shim.
//     The kernel ties the parent-death signal to the thread, not to the process.
//   - The main thread stays in the host's namespaces, because package thread reserves it for the main goroutine.
//   - The shim is in its own cgroup before it creates a container.
//   - If the shim dies for any reason, its containers are killed.
//   - An exec'd process is killed when its connection closes, its container exits or the shim dies.
//     It runs in the container's own cgroup.
//   - A pod that has a deadline is killed at that time, even while the shim is stopped.
//   - A pause ends at its limit, when its connection closes, and before anything is signaled or the pod is killed. If the
//     shim dies or hangs, a guard process thaws the pod. No process enters the pod's cgroup during a pause.
//   - Every other operation can be repeated with the same outcome.
//
// Serve is called once in a process. Everything else is driven by the socket,
// one goroutine per connection. Operations on one container are serialized,
// and so are creations.
package supervisor
