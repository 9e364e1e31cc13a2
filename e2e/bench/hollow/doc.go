// Package hollow simulates many nodes through the public API. It registers them, renews their Leases, and reports each
// bound pod as running. No container starts, so only the scheduler, the controllers and the API work.
// Agents adds the connections and watches that real nodes have.
//
// A Nodes works on its own between Start and Stop; its counts may be read by any goroutine.
package hollow
