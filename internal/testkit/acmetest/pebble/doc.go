// Command pebble runs Let's Encrypt's test CA on a free port of the loopback interface, for package acmetest.
// It prints its address and its root certificate as JSON, and ends when its standard input does.
package main
