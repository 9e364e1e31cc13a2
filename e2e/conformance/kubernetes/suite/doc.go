// Package conformance pins the sources of Kubernetes' own test suite, v1.37.2. They include the runner ginkgo, and
// agnhost, which most test pods run.
//
// It is a Go module of its own, so these dependencies neither reach the holt binary nor move Holt's versions.
// k8s.io/kubernetes takes some modules from its own tree; go.mod replaces them by their published versions.
// The package has no code. `make suite` builds the programs into a folder outside the repository, and e2e/conformance/kubernetes/run runs them.
package conformance
