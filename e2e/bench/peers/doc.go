// Command peers gives the same work to Holt and to kube-apiserver with etcd, one after the other on this machine. It
// prints both results, their ratio, and whether Holt reaches its goal.
//
//	go run ./e2e/bench/peers                      everything, three rounds: about a quarter of an hour
//	go run ./e2e/bench/peers -quick               one round of short measurements, for development
//	go run ./e2e/bench/peers -only write,get -servers 1 -rounds 5
//	go run ./e2e/bench/peers -only custom         custom resources
//
// docs/reference/benchmarks.md explains each row. The programs are bin/holt and the files in bin/peers (`make build peers`).
// Their data folders are removed at the end, also after an interrupt.
package main
