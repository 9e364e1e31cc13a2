// Package catalog lists the group versions that a cluster adds to the built-in kinds: custom resources, and the APIs
// of other servers. Discovery and OpenAPI are built from this list.
//
// A Catalog points to stored objects and reads no schema, so it is cheap enough to build for each request. It is read-only.
package catalog
