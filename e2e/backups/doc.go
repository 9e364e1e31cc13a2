// Package backups tests the backups of volumes in local clusters: that a backup of a busy database is consistent, and that
// killing a process in the middle of a backup, a prune or a restore does no harm. It has only tests.
//
// make e2e runs their short forms. The gates e2e-backup-consistency and e2e-backup-kills run them in full.
package backups
