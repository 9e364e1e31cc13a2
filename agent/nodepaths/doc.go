// Package nodepaths keeps the directories that drivers and log collectors expect on a node: /var/lib/kubelet and /var/log.
//
// The agent reads and writes real paths. Pods and plugins name the usual ones. The two differ only in a local cluster,
// whose hosts share one mount namespace: Paths.OnMachine and Paths.ForPods translate between them.
//
// # Files
//
//	Kubelet/.holt, Logs/containers/.holt  the data directory of the agent that has claimed the directory
//	Logs/pods/NAMESPACE_POD_UID/.holt     empty; it tells Holt's logs from the logs of a kubelet
//	DataDir/paths.json                    the directories in use
//	DataDir/logs                          a link to Logs/pods, where the pods that v0.1.0 and v0.2.0 started have their logs
//
// # Invariants
//
//   - A directory of a kubelet or of another agent is neither changed nor mounted. The agent uses a directory below DataDir
//     instead.
//   - The directories do not change while a pod runs.
//   - Open can be repeated, also after a crash, and never stacks mounts.
package nodepaths
