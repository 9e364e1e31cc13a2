// Package storage implements the read and watch semantics of the Kubernetes API over fsm and consensus. It knows
// nothing about HTTP, which is the job of server/api.
//
//	Get    resourceVersion: "" the newest, "0" this server's state, N not older than N
//	List   the same; Exact N, or N with a limit: as it was at N; continue: the page's own revision
//	Watch  after N; "" or "0": the existing objects, then every change
//
// Invariants:
//
//   - A read without a resource version shows every write that any server acknowledged before the read began.
//   - All pages of a list have one revision, and each page may come from another server. An older state is the present
//     state with the later events undone (fsm.Store.At). Nothing is pinned between pages.
//   - A watch shows each change in its scope once, in order, without a gap. An object that enters or leaves the
//     selection is added or deleted. A bookmark means that all events up to its revision were sent. A client that
//     resumes at an event or bookmark misses nothing, on any server.
//   - A read after an event, on the same server, is never older than the event.
//   - Compacted history is an ExpiredError. A revision that this server has not reached is a TooLargeError.
//     Contradictory options are an InvalidError or ErrBadOptions.
//
// Options are Kubernetes' ListOptions, validated by its rules. The package storagetest tests this contract.
//
// Concurrency: a Store may be used by any goroutine, a Watcher by one at a time. There are no goroutines here.
package storage
