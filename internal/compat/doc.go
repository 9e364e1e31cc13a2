// Package compat decides whether another holt program is too old to run in the same cluster as this build.
//
// Programs are compatible with the previous release, OldestRelease. Stored data is a different matter: this build opens the
// data of every release, so an older cluster can be stopped and started again with it.
//
// The version's name is no evidence, because a build from source may have any name, and the source of a release calls itself
// a development version. The checks therefore look for the sleeping of apps, which OldestRelease was the first to support. A
// server or a binary lists it among its features, and an agent announces it in an annotation of its Node.
//
// Only a running program is ever checked. What the state remembers about a machine may predate the binary that it has now.
package compat
