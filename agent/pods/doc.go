// Package pods runs the pods of a node. The API says what is desired, the shims say what runs, and one worker per pod
// closes the gap. DESIGN.md gives the reasons.
//
// A worker has the kubelet's three states, and only moves forward:
//
//	syncing      admission (admit.go), sandbox (sandbox.go), containers (containers.go), suspension (suspend.go)
//	terminating  preStop hook, signal, grace period, SIGKILL, cleanup (terminate.go)
//	terminated   last status, unmount of CSI volumes, deletion of the object, removal of logs and record (terminate.go)
//
// Each step may be repeated. The worker records what it is about to create before it creates it, so the agent can
// safely crash at any point.
//
// # Files
//
//	DataDir/pods/UID/record.json    the worker's state, replaced atomically
//	DataDir/pods/UID/c/ID           a container's root file system and its writes
//	DataDir/pods/UID/c/ID/declared  the volumes that the container's image declares
//	DataDir/pods/UID/c/kept.NAME    the same two for all attempts of a container that keeps its files; the second ends in .declared
//	DataDir/pods/UID/c/volume.NAME  an image that containers mount as a volume
//	DataDir/pods/UID/etc            hosts, hostname and resolv.conf
//	DataDir/pods/UID/volumes        the pod's emptyDirs, subPaths and /dev/shm, and a link to each other volume
//	Paths.Pods/UID                  the volumes, in the kubelet's layout
//	RunDir/pods/UID                 the shim's directory
//	RunDir/pods/UID/deadline.json   the last deadline that the shim has confirmed
//	RunDir/boot                     the ID of the boot that RunDir belongs to
//	Paths.PodLogs                   the containers' logs, with links in Paths.ContainerLogs
//
// # Invariants
//
//   - The UID identifies a pod. A new pod with the same name is another pod.
//   - A pod that has had a sandbox does not go through admission again.
//   - A pod with a user namespace shares no user ID with another pod or with the machine.
//   - Containers do not notice that the agent stops or starts. Run returns without touching a running pod.
//   - A container that is lost with its shim has exit code 137. Its restart policy applies, in a new sandbox.
//   - A container that has finished (finish.go) never runs again, even in a new sandbox.
//   - Each container that the node stops gets an Event with the cause (cause.go).
//   - Probes and hooks run in goroutines that the worker joins. They wake the worker, and only the worker changes the record.
//   - The record has the results of probes and hooks, so a restart of the agent changes no container's readiness or deadline.
//   - While a pod is paused (pause.go), the agent starts none of its containers, writes nothing to its PVCs and counts no probe.
//   - Pods keep running without the API. Status writes and deletions are repeated until they succeed.
//   - The worker restores a status that another client has overwritten.
//   - Cluster.Finish is called only after the API has the last status, and nothing of the pod runs or is mounted.
//
// # Concurrency
//
// Run is called once. Any goroutine may call the other methods of Manager. Many goroutines call the Parts at once.
package pods
