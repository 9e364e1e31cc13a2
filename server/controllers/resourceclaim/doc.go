// Package resourceclaim creates the ResourceClaims of pods from their templates, and frees claims after their pods.
//
// The scheduler allocates a claim and reserves it for a pod. This controller does the rest:
//
//	pod names a template      -> a claim that the pod owns, then its name in the pod's status.resourceClaimStatuses
//	pod was created on a node -> a reservation, once the claim is allocated
//	pod finished or is gone   -> no reservation; after the last one no allocation, then no finalizer
//	owner has finished        -> the generated claim is deleted, also the scheduler's claim for extended resources
//
// Only a claim with the scheduler's finalizer is deallocated. The controller holds no state.
package resourceclaim
