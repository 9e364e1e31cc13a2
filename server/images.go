package server

import (
	"context"
	"fmt"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/registry"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/imagebackup"
	"github.com/holt-project/holt/server/registry/replica"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/peers"
)

// openImages opens the store of pushed images on this server.
func openImages(cfg *Config, m *member) (*replica.Replica, error) {
	files, err := blobs.Open(blobs.Config{Dir: cfg.path("images"), Quota: cfg.ImageQuota, Reserve: cfg.ImageReserve, Space: datadir.Space})
	if err != nil {
		return nil, fmt.Errorf("open the pushed images: %w", err)
	}
	servers := func() (all []replica.Server) {
		alive := peers.ServerAlive(m.gossip)
		for _, s := range m.raft.Members() {
			all = append(all, replica.Server{Name: s.Name, URL: "https://" + s.Address, Voter: s.Voter, Alive: s.Name == cfg.Name || alive(s.Name)})
		}
		return all
	}
	return replica.New(replica.Config{Name: cfg.Name, Blobs: files, Store: m.store, Linearize: m.log().Linearize, Servers: servers,
		Transport: m.servers(), Log: cfg.Log}), nil
}

// newImageUploader returns nil unless the scheduled backups in the location include the images.
func newImageUploader(cfg *Config, m *member) (*imagebackup.Uploader, error) {
	if !cfg.SnapshotS3Images && cfg.BackupTo == "" {
		return nil, nil
	}
	root, err := cfg.openBackupLocation()
	if err != nil {
		return nil, err
	}
	settings := imagebackup.Config{Replica: m.images, Dir: root.Cluster(m.clusterID).Sub(location.ImagesDir), Ring: m.keys.Ring,
		Interval: cfg.SnapshotInterval, Keep: cfg.SnapshotS3Keep}
	if cfg.BackupTo != "" {
		settings.VerifyInterval = cfg.VolumeBackups.VerifyInterval
	}
	return imagebackup.NewUploader(settings), nil
}

// newRegistry adds the routes of pushed images to own, and returns the service that keeps their files.
func newRegistry(cfg *Config, m *member, authz auth.Rules, points *volumes.Service, own handlers) service {
	self := m.ownAPI(cfg)
	r := &registry.Registry{Replica: m.images, Authz: authz, Writer: self}
	own[images.Path] = forward.Handler{Serve: r.Serve}
	restorer := registry.Restorer{Registry: r, WithPoint: points.WithPoint,
		Backup: func(ctx context.Context) registry.BackupReader { return m.imageUploader.Reader(ctx) }}
	own[holtapi.PathRestoreImages] = forward.Handler{Serve: restorer.Serve}
	own[replica.Path] = forward.Handler{Serve: m.images.ServePeer}
	return func(ctx context.Context) {
		defer self.Close()
		defer r.Close()
		m.images.Run(ctx)
	}
}
