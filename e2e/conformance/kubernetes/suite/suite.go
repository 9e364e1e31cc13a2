//go:build suite

package conformance

// The imports are for go mod tidy alone: a package of agnhost stands for the dependencies of that program.
import (
	_ "k8s.io/kubernetes/test/e2e"
	_ "k8s.io/kubernetes/test/images/agnhost/connect"
)
