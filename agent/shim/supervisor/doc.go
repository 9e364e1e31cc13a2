// Package supervisor is the inside of the shim: it owns one pod's namespaces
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
//   - The shim is in its own cgroup before it creates a container.
//   - The death of the shim, however it comes, kills its containers.
//   - A process that was put into a container (exec) ends with the connection that asked for it, with the container,
//     and with the shim. It runs in the container's own cgroup.
//   - A pod that has a deadline dies at it, also while the shim is stopped.
//   - Every other operation can be repeated with the same outcome.
//
// Serve is called once in a process. Everything else is driven by the socket,
// one goroutine per connection. Operations on one container are serialized,
// and so are creations.
package supervisor
