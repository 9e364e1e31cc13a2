// Package podspec validates a PodSpec and its updates, for pods and for all pod templates.
//
// Rules and messages follow Kubernetes, because clients show the messages and tests compare them. A spec must have its
// defaults, which internal/podrules sets. All functions are pure.
package podspec
