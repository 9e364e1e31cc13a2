// Package upgradetest signs binaries for tests, using newly generated keys.
//
// Any goroutine may use a Signer.
package upgradetest
