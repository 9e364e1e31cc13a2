// Package testkit holds the tools of tests: namespaces, images, an ACME server, and the rules of the whole tree.
//
// RequireRoot, Slow and WithoutRace decide in which pass of make check and make unit a test runs.
//
// Product code imports only failpoint and seededbugs. Both do nothing without their build tag.
package testkit
