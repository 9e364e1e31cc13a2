// Package consoletest has a cluster for the tests of the console's screens: a real store, real controllers and real RBAC.
// One goroutine changes the cluster. Handlers may read its store meanwhile.
package consoletest
