// Command pebble runs Let's Encrypt's test CA on a free port of the loopback interface, for package acmetest.
// It prints its address and its root certificate as JSON, and exits when its standard input is closed.
package main
