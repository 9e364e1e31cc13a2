// Package kinds holds the registration of every API kind, in a file named after the kind. A large kind has further files
// with a similar prefix, such as jobstatus.go and jobvalidation.go. builtin.go lists the kinds.
//
// A Kind holds names, scope, defaults, validation, warnings, subresources, selectable fields, indexes and table columns.
// Discovery, OpenAPI, the API handlers and the store's schema iterate the registry, and do not switch on kinds.
//
// A kind may be served in several versions, but is stored in one. Each further version is a Kind of its own, whose
// Version converts. The API works in the version of the URL, and converts only at the store.
//
// Validation ratchets: a write fails only for errors that the stored object does not have. See ratchet.go.
//
// Package customresources creates the custom kinds. They are in a second Registry, which is replaced when a CRD is added
// or changed.
//
// A Registry is read-only once it is built, so any goroutine may use it. The functions of a built-in Kind read no clock
// and keep no state. Only Default, Prepare and Restore change their argument.
package kinds
