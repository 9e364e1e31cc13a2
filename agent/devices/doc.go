// Package devices gives containers the devices of a node. It joins the two ways in which Kubernetes hands them out: device
// plug-ins (package deviceplugin) and dynamic resource allocation (package dra). It also serves the PodResources API.
// DESIGN.md gives the reasons.
//
// # Files
//
//	DataDir/device-plugins.json          the plug-ins' resources, and the devices of each pod
//	DataDir/resource-claims.json         the claims that drivers may have prepared, and their pods
//	Kubelet/device-plugins/kubelet.sock  where plug-ins register
//	Kubelet/pod-resources/kubelet.sock   where monitors ask which container has which device
//
// Any goroutine may call the methods of Manager, but only one goroutine at a time for each pod.
package devices
