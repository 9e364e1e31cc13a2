// Command operator is a controller made with controller-runtime, which e2e/operator_test.go runs in a cluster.
//
// It keeps a ConfigMap for each Greeting, and leaves a farewell when a Greeting is deleted. It uses two versions with
// a conversion webhook, defaulting and validating webhooks, a status, a finalizer and leader election.
//
// It is a Go module of its own, with the versions of e2e/programs/helm, so both share the build cache.
package main
