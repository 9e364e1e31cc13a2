// Command formats records the files that a release writes, for internal/testkit/releasedata. It needs root.
//
//	go run ./e2e/formats bin/holt-v0.2.0 internal/testkit/releasedata/v0.2.0.zip
//
// Its tests open the recorded data folders and backups with this build's server. They need no root and no built program.
// The tests of the agent's records are in agent/pods, agent/image and agent/network.
package main
