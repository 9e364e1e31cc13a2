package consensus

import (
	"context"
	"errors"
	"os"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Seed fills the empty folder cfg.DataDir, so that Open starts the only server of a cluster with the state of view. Of cfg
// it needs Name, Address, Cluster, DataDir, Keys, Storage and Log. After an error the caller removes the folder.
//
// The server begins a new lineage. So servers with older data of the same cluster can neither vote with it nor join it.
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
	if err := claim(cfg.DataDir, identity{Cluster: cfg.Cluster, Server: cfg.Name}); err != nil {
		return err
	}
	storage := disk.Seal(files, cfg.Keys, cfg.Cluster).Storage
	self, err := loadServerID(cfg.Name, storage.Stable, false)
	if err != nil {
		return err
	}
	if err := self.begin(); err != nil {
		return err
	}
	alone := raft.Configuration{Servers: []raft.Server{{ID: self.id, Address: raft.ServerAddress(cfg.Address)}}}
	_, trans := raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
	defer func() { err = errors.Join(err, trans.Close()) }()
	if err := raft.BootstrapCluster(cfg.raft(self.id, log), storage.Log, storage.Stable, storage.Snapshots, trans, alone); err != nil {
		return err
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
	return cut(storage.Log, view.Index())
}
