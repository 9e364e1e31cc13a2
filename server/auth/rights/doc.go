// Package rights answers what a user may do with the objects of the store.
// It serves the handlers that quote many objects in one answer, and so authorize each object themselves.
package rights
