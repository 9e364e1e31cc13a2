// Package oidctest runs an OpenID Connect issuer on loopback, for tests. It serves discovery and keys, and signs any claims.
//
// Any goroutine may use an Issuer. It ends with its test.
package oidctest
