// Package planapi has the request and the answer of holt plan, which holt deploy and the console's editor use too.
// The package server/api/plan serves the route.
package planapi
