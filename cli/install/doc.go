// Package install makes the running holt a systemd service of this machine, or upgrades that service.
//
// Invariants:
//   - Nothing is written before the request, its manifests and the machine have been checked.
//   - A path enters the file Record before it is created, so holt reset also undoes an interrupted installation.
//   - Files are replaced by a rename. A repetition changes no file and restarts no unit.
//   - Manifests are read once, and no file records them. Applying them deletes no object.
//   - Only root can read the token and the configuration.
//
// A lock refuses a second installation at the same time.
package install
