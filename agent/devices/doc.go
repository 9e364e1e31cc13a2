// Package devices gives containers the devices of a node. It combines the two ways in which Kubernetes hands them out: device
// plugins (package deviceplugin) and dynamic resource allocation (package dra). It also serves the PodResources API.
// DESIGN.md explains the design.
//
// # Files
//
//	DataDir/device-plugins.json          the plugins' resources, and the devices of each pod
//	DataDir/resource-claims.json         the claims that drivers may have prepared, and their pods
//	Kubelet/device-plugins/kubelet.sock  where plugins register
//	Kubelet/pod-resources/kubelet.sock   where monitors ask which container has which device
//
// A Manager is safe for concurrent use, but calls for the same pod must not overlap.
package devices
