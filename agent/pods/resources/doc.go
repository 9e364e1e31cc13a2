// Package resources is the arithmetic of pods' requests and of in-place resizes.
//
// An Allocation holds the resources that a node has given a pod. A pod whose spec differs from its Allocation wants a
// resize. Infeasible says whether the node is too small for the resize, and Lacks whether the resize has to wait.
// Message words the Events of a resize.
//
// All functions are pure: they read no clock, change no argument, and may be called concurrently.
package resources
