// Command testreport prints the output of go test -json as plain go test would, and sums up several runs.
//
//	go test -json ./... | testreport print
//	testreport summary
//
// If HOLT_TEST_RESULTS names a file, print also appends the result of each test to it. summary reads that file, lists the slowest
// tests, and fails if a test was skipped in every run although it is not marked with testkit.Gate or testkit.NotApplicable.
package main
