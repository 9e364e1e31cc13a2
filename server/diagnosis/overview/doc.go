// Package overview sums a cluster up for holt status.
//
// A server builds the report from its own view and from the other servers' answers, so the report needs no leader. Its
// size does not grow with the cluster: it has counts, and a bounded list of problems. Package statusapi has its form.
//
// Package diagnosis examines the objects, so holt status and holt why agree. A report connects to webhooks, to some pods, and
// to the nodes with disk images, for a few seconds at most.
package overview
