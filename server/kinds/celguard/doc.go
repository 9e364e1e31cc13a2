// Package celguard bounds the time of CEL expressions, where Kubernetes' cost limits do not.
//
// CEL counts a function's cost after the call and cannot interrupt it. So the arguments of expensive functions are
// checked before the call.
//
// Code that compiles CEL calls Environment first, also if one of Kubernetes' libraries compiles for it.
// Any goroutine may use the package.
package celguard
