// Package celguard bounds the time of CEL expressions, where Kubernetes' cost limits do not.
//
// CEL counts the cost of a function only after the call, and cannot interrupt it. This package therefore checks the
// arguments of expensive functions before they run.
//
// Call Environment before compiling any CEL, even if one of Kubernetes' libraries does the compiling. The package is safe
// for concurrent use.
package celguard
