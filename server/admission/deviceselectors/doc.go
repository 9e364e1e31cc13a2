// Package deviceselectors compiles the CEL selectors of device classes and claims, and rejects invalid or expensive ones.
//
// The check is an admission step because it needs a deadline. The CEL environment is built for the first selector.
// Expressions of the stored object are not checked again, so an object from an older release can still be changed.
//
// Step is safe for concurrent use.
package deviceselectors
