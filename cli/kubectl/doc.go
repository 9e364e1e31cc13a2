// Package kubectl replaces the holt process with kubectl, so terminals, signals, exit codes and plugins work as usual.
// On Windows kubectl is a child.
//
// make dist adds kubectl to this directory as kubectl.HASH.zst, and the first use unpacks it (see internal/bundled). Other
// builds take the kubectl on PATH.
package kubectl
