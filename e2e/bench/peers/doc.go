// Command peers gives the same work to Holt and to kube-apiserver with etcd, one after the other on this machine. Its
// argument names the table: single, triple, custom, hollow, rollout or scale.
//
//	go run ./e2e/bench/peers single
//	go run ./e2e/bench/peers -side ours -only write,watch triple
//
// docs/develop/benchmark-method.md has the method. The programs are bin/holt and the files in bin/peers (`make build peers`).
// Their data folders are removed at the end, also after an interrupt.
package main
