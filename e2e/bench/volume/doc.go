// Command volume measures the backups of volumes beside plain restic, for the table volume-backups. For volume-undo, it measures
// the restore of a namespace, small backups and the trash.
//
//	go run ./e2e/bench/volume backups
//	go run ./e2e/bench/volume -only xfs -size 128 backups
//	go run ./e2e/bench/volume -only files -files 50000 backups
//	go run ./e2e/bench/volume undo
//
// docs/develop/benchmark-method.md has the method. Each case gets a new cluster, which is removed at its end, also after an
// interrupt.
package main
