// Package expression compiles and evaluates the CEL expressions of admission policies and match conditions, in
// Kubernetes' environment. The first Compiler builds that environment.
//
// Invariants:
//
//   - An expression and an Evaluation have Kubernetes' cost limits. An Evaluation also has a limit of processor time.
//   - Package celguard bounds each call of an expensive function.
//
// One goroutine uses a Compiler or an Evaluation. Any goroutine may use a Program.
package expression
