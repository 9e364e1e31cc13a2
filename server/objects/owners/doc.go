// Package owners follows controller references: up from a pod to its workload, and down from a workload to its pods.
//
// The functions are pure. Their results share memory with the store, and must not be modified.
package owners
