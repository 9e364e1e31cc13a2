// Package guestbook builds and deploys the example of that name for a test, and uses its site.
// Images of Debian's files stand in for the public images.
//
// An App belongs to one test. Any goroutine may call the other functions.
package guestbook
