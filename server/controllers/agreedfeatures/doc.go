// Package agreedfeatures stores which features all servers know; see package features.
//
// A feature is added when all servers have reported it, and removed when one reports that it lacks it. While a server does not
// answer, the stored value stays.
package agreedfeatures
