// Package savednamespace reads the objects of one namespace from the state, for a recovery point and for the trash. It also tells
// whether a restore has left the namespace unfit for that, and which saved times a restore of the state has undone.
//
// The functions are pure.
package savednamespace
