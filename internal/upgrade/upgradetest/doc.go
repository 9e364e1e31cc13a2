// Package upgradetest signs binaries for tests, with keys that it makes.
//
// Any goroutine may use a Signer.
package upgradetest
