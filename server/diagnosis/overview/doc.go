// Package overview summarizes a cluster for holt status.
//
// A server builds the report from its own view and from the other servers' answers, so the report needs no leader. Its
// size does not grow with the cluster: it has counts, and bounded lists of problems and claims. See package holtapi for its types.
//
// Problems are sorted by harm. Each has a stable ID, and may name the problem that explains it, which the alerts rely on.
//
// Package diagnosis examines the objects, so holt status and holt why agree. A report connects to webhooks, to some pods, and
// to the nodes with disk images, for a few seconds at most.
package overview
