// Package kubectl replaces the holt process with kubectl, so terminals, signals, exit codes and plugins work as usual.
// On Windows kubectl is a child.
//
// Linking kubectl would slow the start of every command. So make dist adds it to this directory as kubectl.HASH.zst, and the
// first use unpacks it. Other builds take the kubectl on PATH. Any number of processes may unpack at once.
package kubectl
