// Package jsonstream sends JSON messages to a client, on a WebSocket or as the lines of a response.
// Browsers need the WebSocket, because all their tabs share six connections of HTTP/1.1. Commands read the lines.
//
// One goroutine sends.
package jsonstream
