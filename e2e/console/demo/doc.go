// Package demo runs a small shop with PostgreSQL and visitors on a local cluster, and breaks it in three ways.
// The console's tests and the manual's pictures both use it. Any goroutine may use a Demo.
package demo
