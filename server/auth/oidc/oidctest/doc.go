// Package oidctest runs an OpenID Connect issuer on loopback, for tests. It serves discovery and keys, and signs any claims.
// Its code flow logs every visitor in at once.
//
// Any goroutine may use an Issuer. It ends with its test.
package oidctest
