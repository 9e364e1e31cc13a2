// Package storagemigration carries out StorageVersionMigrations.
//
// For a custom resource it rewrites the objects that are not in the storage version. Then it removes all other versions
// from the CRD's storedVersions. The stored objects are the only record of progress, so a new leader continues
// the work. A built-in kind has one stored version, and its migration succeeds at once.
//
// Plans are pure. Writer converts their objects, which may call a webhook.
package storagemigration
