// Package trashed reads the trash of namespaces from the state. Package namespacetrash writes it.
//
// The functions are pure. Only cluster administrators may learn what they return.
package trashed
