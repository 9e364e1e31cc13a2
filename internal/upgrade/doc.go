// Package upgrade replaces the binary of one running server or agent. Package rollout coordinates this across a cluster.
//
//	stage:  the binary arrives in a directory next to the installed binary, and is checked
//	trial:  the process starts a watchdog from the old binary, stops its work, and executes the staged binary
//	commit: the new process has stayed ready, and renames the staged binary over the installed binary
//
// During a trial, the installed binary is still the old one, so any restart or reboot rolls back. The watchdog ends a
// failed trial by removing the staged binary. Either that removal or the rename succeeds, never both, so the watchdog and
// the new process always agree on the outcome.
//
// If the machine or any server has public keys, no binary is staged or run without a signature that all of them accept.
//
// The routes, trial.json, the environment variables and the output of holt upgrade describe are shared between two
// releases, so they must stay compatible. A Process is safe for concurrent use.
package upgrade
