// Command kubelet is the kubelet v1.37.2, unchanged: a main over k8s.io/kubernetes with the registrations that the
// release's own main has.
package main
