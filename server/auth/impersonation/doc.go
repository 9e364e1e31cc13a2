// Package impersonation lets a user act as another, as far as rules allow: kubectl --as.
//
//	headers -> wanted user -> constrained modes, then the legacy mode -> impersonated user
//
// The legacy mode checks the verb "impersonate" for each wanted user, group, service account, UID and extra. A constrained
// mode (KEP-5284) also checks the request itself, with a verb such as "impersonate-on:user-info:list". It identifies
// nodes and service accounts by name alone.
//
// Invariants: a request without the headers is unchanged. A request with them runs as the wanted user or is rejected; it
// never runs as its sender. The group of authenticated or of unauthenticated users is added, as in authentication.
//
// Concurrency: an Impersonator may be used by any number of goroutines.
package impersonation
