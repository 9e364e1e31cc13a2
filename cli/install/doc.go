// Package install makes the running holt a systemd service of this machine, or upgrades that service.
//
// Invariants:
//   - Nothing is written before the request, its manifests and the machine have been checked.
//   - A path is added to the file Record before it is created, so holt reset also undoes an interrupted installation.
//   - Files are replaced by a rename. Running the same install again changes no file and restarts no unit.
//   - Manifests are read once, and no file records them. Applying them deletes no object.
//   - A restore is complete before the server's configuration is written, and no configuration file asks for one.
//   - Only root can read the token and the configuration.
//
// A lock prevents two installations from running at the same time.
package install
