// Package figures holds the tools of all benchmarks: the table of samples, the common flags, the CPU time and memory of
// processes, and the rules that a result must meet. It saves the results that e2e/bench/publish writes into the pages.
//
// A Table belongs to one goroutine. Processes are read from Linux's /proc.
package figures
