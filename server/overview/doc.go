// Package overview sums a cluster up for holt status.
//
// A server builds the Report from its own view and from the other servers' answers, so the report needs no leader. Its
// size does not grow with the cluster: it has counts, and a bounded list of problems. The command prints it.
package overview
