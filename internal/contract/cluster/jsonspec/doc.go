// Package jsonspec has the protobuf form of Holt's own kinds, which is what the servers store.
// Like Kubernetes' kinds, an object has its metadata first. The spec follows as JSON.
//
// The functions are pure.
package jsonspec
