package consensus

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Seed fills the empty directory cfg.DataDir, so that Open starts a one-server cluster with the state of view. It uses the
// fields Name, Address, Cluster, DataDir, Keys, Storage and Log of cfg. After an error the caller must remove the
// directory.
//
// The server begins a new Raft lineage, so servers with older data of the same cluster can neither vote with it nor join
// it.
func Seed(cfg Config, view fsm.View) (err error) {
	cfg = cfg.withDefaults()
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return err
	}
	log := newHCLog(context.Background(), cfg.Log)
	files, err := cfg.Storage(cfg.DataDir, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	if err := claimDataDir(cfg.DataDir, identity{Cluster: cfg.Cluster, Server: cfg.Name}); err != nil {
		return err
	}
	storage := disk.Seal(files, cfg.Keys, cfg.Cluster).Storage
	self, err := loadServerID(cfg.Name, storage.Stable, false)
	if err != nil {
		return err
	}
	if err := self.beginLineage(); err != nil {
		return err
	}

	alone := raft.Configuration{Servers: []raft.Server{{ID: self.id, Address: raft.ServerAddress(cfg.Address)}}}
	_, trans := raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
	defer func() { err = errors.Join(err, trans.Close()) }()
	conf := cfg.raft(self.id, log)
	if err := raft.BootstrapCluster(conf, storage.Log, storage.Stable, storage.Snapshots, trans, alone); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}

	const first = 1 // the term and the index of the entry that BootstrapCluster writes
	sink, err := storage.Snapshots.Create(raft.SnapshotVersionMax, view.Index(), first, alone, first, trans)
	if err != nil {
		return err
	}
	if _, err := view.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return deleteUpTo(storage.Log, view.Index())
}
