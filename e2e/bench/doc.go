// Command bench measures a cluster of 3 servers and 2 agents on this machine, and prints a table. The rows cover
// start-up, pods, the loss of a leader or a node, streams, idle memory and image pulls.
//
//	go run ./e2e/bench                     all of it, each loss three times
//	go run ./e2e/bench -runs 10 -only leader
//	go run ./e2e/bench -runs 9 -against bin/holt-v0.2.0   the losses, with both builds in turn
//	go run ./e2e/bench -only scale         as many and as large streams as a cluster has to bear; takes minutes
//
// Every figure is taken from outside, as a client sees it. The hosts share the machine's cores and disk, so figures
// from a busy machine say little. A run without -only leaves its result for make figures. The cluster is removed at the
// end, also after an interrupt.
package main
