// Package nodepaths knows the folders that drivers and log collectors expect on a node: /var/lib/kubelet and /var/log.
//
// The agent reads and writes real paths. Pods and plug-ins name the usual ones. The two differ only in a local cluster,
// whose hosts share one mount namespace: Paths.OnMachine and Paths.ForPods translate between them.
package nodepaths
