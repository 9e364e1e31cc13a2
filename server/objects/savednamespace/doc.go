// Package savednamespace reads the objects of one namespace from the state, for a recovery point and for the trash.
//
// The functions are pure.
package savednamespace
