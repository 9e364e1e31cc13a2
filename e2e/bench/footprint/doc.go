// Command footprint compares the start and the idle memory of bin/holt with those of an earlier build.
//
//	go run ./e2e/bench/footprint bin/holt-v0.1.0
//
// docs/reference/benchmarks.md has the method.
package main
