// Command cluster measures a local cluster of 3 servers and 2 agents: its start, pods, streams, and the loss of a node
// or of the leader.
//
//	go run ./e2e/bench/cluster -rounds 20 -only leader
//	go run ./e2e/bench/cluster -only scale     as many and as large streams as a cluster has to bear; takes minutes
//	go run ./e2e/bench/cluster idle            an idle cluster beside one of a release; fails if a budget is exceeded
//	go run ./e2e/bench/cluster sleep           readiness probes, wakes, and the cost of sleeping apps
//	go run ./e2e/bench/cluster surge           an autoscaler's answer to a tenfold load
//	go run ./e2e/bench/cluster sized           volumes of the class sized beside folders, by fio and pgbench
//	go run ./e2e/bench/cluster push            holt push beside a plain copy to the three servers
//	go run ./e2e/bench/cluster kubernetes      one machine with Holt, beside one with Kubernetes and containerd
//
// docs/develop/benchmark-method.md has the method. The cluster is removed at the end, also after an interrupt.
package main
