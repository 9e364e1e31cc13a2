package server

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/cluster/keyring"
)

// newVolumeBackups wires the backups of volumes, adds their routes to own, and makes holt keys drop wait for them.
func newVolumeBackups(cfg *Config, m *member, agents volumes.Agents, authz auth.Rules, own handlers) (*volumes.Service, error) {
	config := volumes.Config{
		Name:       cfg.Name,
		URL:        cfg.url(),
		Address:    cfg.BackupTo,
		Interval:   cfg.SnapshotInterval,
		Policy:     cfg.VolumeBackups,
		Restic:     cfg.restic(),
		Keys:       m.keys.Ring,
		SealKeys:   m.keyring.SealKeys,
		State:      m.store,
		Linearize:  m.log().Linearize,
		SaveState:  m.saveStateAndImages,
		SaveImages: m.imageUploader.Store,
		Kinds:      m.kinds,
		Agents:     agents,
		Authz:      authz,
		Leader:     m.raft.Leader,
		Log:        cfg.Log,
	}
	if cfg.BackupTo != "" {
		root, err := cfg.openBackupLocation()
		if err != nil {
			return nil, err
		}
		config.Location = root.Cluster(m.clusterID)
	}
	service := volumes.New(config)
	maps.Copy(own, service.Routes())
	if cfg.BackupTo != "" {
		m.imageUploader.Retained = service.RetainedBlobs
	}
	m.keyring.Release = func(ctx context.Context, id string) error {
		err := service.ReleaseKey(ctx, id)
		if errors.Is(err, volumes.ErrKeyPending) {
			return fmt.Errorf("%w: %w", keyring.ErrPending, err)
		}
		if err != nil {
			return err
		}
		return m.imageUploader.ReleaseKey(ctx, id)
	}
	return service, nil
}

func (c *Config) restic() restic.Runner {
	return restic.Runner{ProgramDir: c.path("bin"), TempDir: c.path("restic")}
}

// saveStateAndImages copies the images last, so that the location has every image that the state names.
func (m *member) saveStateAndImages(ctx context.Context) error {
	if err := m.backups.Handler.Schedule.SaveNow(ctx); err != nil {
		return fmt.Errorf("back up the cluster's state: %w", err)
	}
	if err := m.imageUploader.SyncNow(ctx); err != nil {
		return fmt.Errorf("back up the pushed images: %w", err)
	}
	return nil
}
