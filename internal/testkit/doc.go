// Package testkit holds the tools of tests: namespaces, images, an ACME server, and the rules of the whole tree.
//
// The marks in tiers.go and RequireRoot decide which make target runs a test. No test skips itself in any other way.
//
// Product code imports only failpoint and seededbugs. Both do nothing without their build tag.
package testkit
