// Package console has tests only: headless Chromium uses the console of a local cluster, as a person would.
//
// The subtests of TestConsole share the shop of package demo, and run in order: healthy, broken, and then with lost machines.
// Each one also runs alone, as in go test -run Console/actions.
package console
