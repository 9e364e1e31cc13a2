package server

import (
	"fmt"

	"github.com/holt-project/holt/server/backup/location"
)

// backupAddress returns where the scheduled backups are copied to, and the flag that says so. The address may be empty.
func (c *Config) backupAddress() (flag, address string) {
	if c.BackupTo != "" {
		return "--backup-to", c.BackupTo
	}
	return "--snapshot-s3", c.SnapshotS3
}

// openBackupLocation returns the location at backupAddress, which must not be empty. It does not access the location.
func (c *Config) openBackupLocation() (location.Location, error) {
	flag, address := c.backupAddress()
	root, err := location.Open(c.S3, address)
	if err != nil {
		return location.Location{}, fmt.Errorf("%s: %w", flag, err)
	}
	return root, nil
}
