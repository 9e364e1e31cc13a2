package server

import (
	"fmt"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/monitoring/metrics"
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
	if c.BackupTo == "" && !strings.HasPrefix(address, s3.Scheme) {
		return location.Location{}, fmt.Errorf("%s: an S3 address must have the form s3://BUCKET/PREFIX; for a directory, use --backup-to", flag)
	}
	root, err := location.Open(c.S3, address)
	if err != nil {
		return location.Location{}, fmt.Errorf("%s: %w", flag, err)
	}
	return root, nil
}

// newBackups wires the backups of a server. cluster is the cluster's ID.
func newBackups(cfg *Config, cluster string, store *fsm.Store, raft *consensus.Server, keys *encryption.Holder,
	meters *metrics.Set) (backup.Service, error) {
	here := backup.Header{
		Cluster: cluster, Server: cfg.Name, Holt: cfg.Version, Kubernetes: api.DefaultVersion.GitVersion,
		ClusterCIDR: cfg.clusterCIDRs().String(), ServiceCIDR: cfg.serviceCIDRs().String(),
	}
	saver := backup.NewSaver(raftlog.State{Store: store, Raft: raft}, keys.Ring, here)
	restorer := backup.NewRestorer(raftlog.Restore{Raft: raft}, saver, backup.Directory{Path: cfg.SnapshotDir}, bootstrap.ClusterIdentity)
	var schedule *backup.Schedule
	if cfg.SnapshotInterval > 0 {
		schedule = &backup.Schedule{Dir: cfg.SnapshotDir, Interval: cfg.SnapshotInterval, Keep: cfg.SnapshotKeep,
			Saver: saver, KeysRevision: keysRevision, Log: cfg.Log}
		if _, address := cfg.backupAddress(); address != "" {
			root, err := cfg.openBackupLocation()
			if err != nil {
				return backup.Service{}, err
			}
			schedule.Uploader = backup.NewUploader(root, here, cfg.SnapshotS3Keep)
		}
		for _, c := range schedule.Collectors() {
			if err := meters.Register(c); err != nil {
				return backup.Service{}, err
			}
		}
	}
	return backup.Service{Store: store, Handler: &backup.Handler{
		Saver: saver, Restorer: restorer, Schedule: schedule,
		Members: raft.Members, Log: cfg.Log,
	}}, nil
}
