// Package revisions has the annotation with which Kubernetes numbers the versions of a Deployment.
// The Deployment controller writes it, and kubectl, the diagnosis and holt deploy read it.
package revisions
