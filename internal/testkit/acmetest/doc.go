// Package acmetest gives a test a CA: Pebble, with a name server of the test, behind a proxy that counts and injects faults.
//
// Pebble runs in a process of its own and gets one request at a time, because it has data races. It rejects a tenth
// of the valid nonces, and hardly ever reuses an authorization.
package acmetest
