// Package stall cuts off the response of a client that has stopped reading, so that it cannot keep a seat or memory. A slow
// client may take as long as it needs, and so may a handler that has nothing to send.
//
// A timer runs during each write, and sets a write deadline in the past when it expires. That needs only
// http.ResponseController, so it works with net/http and with package httpserver. A connection that a handler has hijacked
// is that handler's responsibility.
//
// With HTTP/2, net/http can only reset a stream while it can write to the connection. Its server therefore also needs
// HTTP2Config.WriteByteTimeout, for a client that stops reading the whole connection.
//
// Rejected: setting a deadline before each write. In HTTP/2 that costs as much as sending an event of a watch, and a
// deadline that stays set also ends an idle stream.
//
// A guarded writer is for one goroutine at a time, like any http.ResponseWriter.
package stall
