// Package localcluster runs a whole cluster on one Linux machine: its hosts are network namespaces.
//
//	machine ── holtbrN (10.87.N.1/24, a bridge) ──┬── eth0 of host server-1 (10.87.N.11)
//	                                             ├── eth0 of host server-2 (10.87.N.12)
//	                                             └── eth0 of host agent-1  (10.87.N.101)
//
// A host consists of a named network namespace (holt-NAME-HOST), a cgroup (/holt/NAME/HOST in every hierarchy), a
// directory (ROOT/NAME/hosts/HOST, with data, log and run) and one holt process with its descendants. There is no
// daemon: every command reads the state from the kernel and from ROOT/NAME/sandbox.json.
//
// # Invariants
//
//   - sandbox.json is complete and on disk before anything that it lists is created. Down can therefore clean up after an
//     Up that was killed at any point, without knowing how far it got.
//   - The bridge reserves a cluster's name and subnet. It is created first, under a machine-wide lock, and its alias holds
//     the cluster's directory. Resources claimed by another directory's bridge are never touched.
//   - Hosts can reach whatever the machine can, masqueraded by the nftables table holt_NAME. IP forwarding is on while any
//     cluster exists, and removing the last one restores it. Chains that drop by default get rules for the bridge.
//   - A host's process is found by its cgroup and command line. A recorded PID would not do, because PIDs are reused.
//   - Nothing is deleted below a directory while something is mounted there, because the files could be the machine's own.
//   - A host's process starts inside its namespace and cgroups, and never runs outside them.
//
// # Structure
//
// A Cluster holds the record (sandbox.json), the lan (bridge, veth cables and masquerading), the admin kubeconfig, and one
// host for each entry in the record. A host controls its own directory, cgroup, cable and process. Only the Cluster takes
// the locks described below. A watch waits for started hosts to become ready, and reports its progress.
//
// # Concurrency
//
// All functions and methods may be called from any goroutine and from any number of processes. Up and Down hold the
// cluster's lock exclusively. Operations on a host share that lock and also hold the host's lock, so operations on different
// hosts can run in parallel. A lock is released when its process exits. A caller waits for a lock until its context is
// done, and gets ErrBusy after 30 seconds. Hosts takes no lock.
//
// A process that calls Up or Start becomes the parent of the hosts' processes and reaps them. Down waits until it has.
package localcluster
