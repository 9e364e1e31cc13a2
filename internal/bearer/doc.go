// Package bearer reads the bearer token of a request, for the API and the console.
// It has no state.
package bearer
