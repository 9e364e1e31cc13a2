// Package htpasswd parses the password files of sites, for the proxy and for holt why.
//
// Any goroutine may call Parse.
package htpasswd
