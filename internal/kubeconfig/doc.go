// Package kubeconfig reads and extends the kubeconfig files that Holt writes for administrators, and gets the
// certificates of other users.
//
// Only User.Issue talks to the cluster. The package holds no state.
package kubeconfig
