// Package ports holds the numbers of the ports that Holt listens on.
//
// Operators open these ports in their firewalls, so no number may change. docs/operate/ports.md lists them.
package ports
