// Command torture checks the API's guarantees under faults. Clients read, write and watch on three local servers, which
// are killed, paused, cut off or run out of disk. Then every answer is checked.
//
//	go run ./e2e/torture -for 10m              faults of all kinds for ten minutes
//	go run ./e2e/torture -rounds 50            all servers are killed at once, fifty times
//	go run ./e2e/torture -only pause -for 1m   faults of one kind
//	go run ./e2e/torture -seed 7 ...           the same schedule of faults again
//	go run ./e2e/torture -check FILE           judge the history of an earlier run again
//
// It prints the seed, the steps, the counts and every violation. After a violation it exits with 1 and names the files
// with the history and porcupine's pages. docs/develop/fault-tests.md lists the checks.
package main
