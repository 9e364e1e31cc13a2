// Package servicefeed joins Services with their EndpointSlices, and tells each follower which Services have changed.
// The work of a change does not grow with the number of Services.
//
// A slow follower does not delay the others. It skips intermediate states, and gets only the latest state of each changed
// Service. Followers must not modify the objects. All methods may be called concurrently.
package servicefeed
