// Package servicefeed joins Services with their EndpointSlices, and tells each follower which Services have changed.
// The work of a change does not grow with the number of Services.
//
// A slow follower delays no other. It gets the newest state of each changed Service once. Followers must not modify
// the objects. All methods may be called concurrently.
package servicefeed
