// Package upgrade replaces the binary of one running server or agent. Package rollout does that for a cluster.
//
//	stage:  the binary arrives in a folder beside the installed binary, and is checked
//	trial:  the process starts a watchdog from the old binary, stops its work, and executes the staged binary
//	commit: the new process has stayed ready, and renames the staged binary over the installed binary
//
// During a trial the installed binary is the old one, so any restart or reboot goes back. The watchdog ends a failed
// trial by removing the staged binary. Only one of that removal and the rename can succeed, so the two never disagree.
//
// If the machine or any server has public keys, no binary is staged or run without a signature that all of them accept.
//
// The routes, the trial's file, the variables and the output of holt upgrade describe pass between two releases. They
// must stay compatible. Any goroutine may use a Process.
package upgrade
