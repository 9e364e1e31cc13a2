// Package gate is the front that browsers reach, both on the relay of holt console and on the servers' port.
//
// The page keeps its token in the storage of its origin, so no foreign content may run in that origin:
//
//   - A page of another origin gets nothing. It can only send a whole tab to the console.
//   - No proxy subresource passes, and of Holt's own paths only those that the page uses.
//   - Whatever the API answers is sandboxed and not cached, and has no cookie and no header of CORS.
//   - The API gets only a fixed list of the browser's headers. So a browser cannot impersonate.
//
// A Gate has no state, and any goroutine may use it.
package gate
