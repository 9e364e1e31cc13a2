// Package summary summarizes objects for the console's screens, and has the types of the live stream.
//
// Its functions read a view, and connect to nothing. Problems come from the packages diagnosis and overview, so the console
// agrees with holt why and holt status. A function that takes a rights.May quotes only the objects that this allows.
//
// Results are immutable. A Selector is not safe for concurrent use.
package summary
