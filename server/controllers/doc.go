// Package controllers is the harness that runs the leader's controllers. See DESIGN.md for the reasoning behind it.
//
//	events, sweep -> dirty keys -> Plan(view, key, now) -> changes -> Writer -> Raft -> events
//
// A Controller is a pure function from a View and a key to a Plan. Changes in the store only mark keys as dirty. A sweep
// marks all keys at startup, so a new leader can get to work immediately. The harness plans all dirty keys on one view
// and writes the changes in one batch. If a change fails, it plans that key again.
//
// The leader's view shows a change before the write returns, so controllers need no expectations and no cache.
//
// Each controller runs in its own goroutine. It also has its own package, and imports no other controller.
package controllers
