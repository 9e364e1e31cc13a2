// Package uploadtest checks handlers that pass a request's body on to another server.
//
// Such a handler can deadlock when its target rejects an upload early. Go's HTTP/2 client then stops its upload without ending
// it, and waits for the end of the response. Meanwhile the handler closes the target's response, which waits for the pending
// read of the client's body.
//
// Any goroutine may use the package.
package uploadtest
