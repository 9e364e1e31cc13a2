// Command formats records the files that a release writes, for internal/testkit/releasedata. It needs root.
//
//	go run ./e2e/formats bin/holt-v0.4.0 internal/testkit/releasedata/v0.4.0.zip
//
// Its tests open the recorded data folders and backups with this build's server. They need no root and no built program.
// The tests of the agent's files, the history and the volume archive are in their own packages, in releasedata_test.go.
package main
