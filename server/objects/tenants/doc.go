// Package tenants decides which namespaces compete for the resources that have a limits.Share.
//
// All functions are pure.
package tenants
