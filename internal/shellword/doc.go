// Package shellword quotes the arguments of the commands that Holt prints for people to run, or writes into a script.
//
// The functions are pure.
package shellword
