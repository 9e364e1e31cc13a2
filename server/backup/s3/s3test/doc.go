// Package s3test serves one S3 bucket on loopback, over TLS, for tests. It verifies signatures and hashes with code of
// its own, and lists two objects a page. Any goroutine may use a Store.
package s3test
