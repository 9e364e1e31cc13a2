// Package podpeer is the view of a pod that NetworkPolicies need: its labels, addresses and named ports.
//
// Every node may list and watch this view of all pods. The pods themselves stay hidden from other nodes, because their
// environment and commands may hold secrets. Servers derive the view from the pods and store nothing.
package podpeer
