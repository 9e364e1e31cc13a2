// Package contract holds what servers and agents agree on: annotations, names, formats and deadlines.
//
// Old and new binaries run side by side in an upgrade. So a change in a package below must work with the last release.
package contract
