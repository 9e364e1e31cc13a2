package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/server/consensus/disk"
)

// engine is hashicorp/raft with its storage and its network. Open fills the fields in this order.
type engine struct {
	cfg     Config
	storage disk.Storage
	sealed  *disk.Sealed  // the same storage; nil without encryption
	reserve *disk.Reserve // nil if the server keeps none
	mux     *mux
	trans   *transport
	raft    *raft.Raft

	startup    startup
	compactor  *compactor
	compacting sync.WaitGroup // separate from the lifetime, because a snapshot may block until raft shuts down
}

// protect wraps the storage in the write watchdog and the encryption.
func (e *engine) protect(watch disk.Watch) {
	guard := disk.NewGuard(e.storage, watch)
	e.storage.Log = guard
	e.storage.Stable = guard
	if e.cfg.Keys != nil {
		e.sealed = disk.Seal(e.storage, e.cfg.Keys, e.cfg.Cluster)
		e.storage = e.sealed.Storage
	}
}

// verify reads the whole log, and returns it with the sizes of its entries.
func (e *engine) verify() (*sizedLog, error) {
	logs := &sizedLog{LogStore: e.storage.Log}
	first, _ := logs.FirstIndex() // Verify reports a failure
	last, _ := logs.LastIndex()
	progress := &step{activity: "is verifying the log", unit: "entries", total: last + 1 - first}
	endStep := e.startup.begin(progress)
	defer endStep()
	return logs, disk.Verify(verifiedLog{logs, progress})
}

// compact starts the compactor, which runs until ctx ends.
func (e *engine) compact(ctx context.Context, m *machine, logs *sizedLog) {
	e.compactor = &compactor{
		cfg:              e.cfg,
		store:            m.store,
		storage:          e.storage,
		log:              logs,
		trans:            e.trans,
		raft:             e.raft,
		grown:            m.growth.grown,
		lastIndexAtStart: e.raft.LastIndex(),
	}
	e.compacting.Go(func() { e.compactor.loop(ctx) })
}

// start starts the library. If the storage is empty and Config.Bootstrap is set, it first creates a cluster of this server
// alone. If it fails, raft may be running, so the caller must still call e.close.
func (e *engine) start(self *serverID, conf *raft.Config, machine raft.FSM, logs raft.LogStore, existing bool) (err error) {
	stable := e.storage.Stable
	snapshots := e.storage.Snapshots
	defer disk.RecoverDamage(&err) // the library panics if entries are missing between snapshot and log
	if !existing && e.cfg.Bootstrap {
		if err := self.beginLineage(); err != nil {
			return err
		}
		first := raft.Server{ID: conf.LocalID, Address: e.trans.LocalAddr()}
		alone := raft.Configuration{Servers: []raft.Server{first}}
		if err := raft.BootstrapCluster(conf, logs, stable, snapshots, e.trans, alone); err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
	}

	endStep := e.startup.begin(&step{activity: "is reading the list of members from the log"})
	defer endStep()
	// An error is reported further down, after the check for a missing key, which may be its cause.
	e.raft, err = raft.NewRaft(conf, machine, logs, stable, snapshots, e.trans)
	if err == nil {
		e.trans.in.attach(e.raft)
	}
	if e.sealed != nil && e.sealed.Missing() != nil {
		// Fail even if the library fell back to an older snapshot, because the key ring must be fixed first.
		return e.sealed.Missing()
	}
	if err != nil && existing {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return err
}

// close closes whatever Open has opened so far. Every step runs even if an earlier one failed. It waits for raft's shutdown
// only after it has interrupted the network, because raft's goroutines may be blocked on it.
func (e *engine) close() error {
	var errs []error
	var shutdown raft.Future
	if e.raft != nil {
		shutdown = e.raft.Shutdown()
	}
	if e.trans != nil {
		e.trans.interrupt()
	}
	if e.mux != nil {
		errs = append(errs, e.mux.Close()) // interrupts the messages that raft's goroutines are waiting for
	} else if e.cfg.Transport != nil {
		errs = append(errs, e.cfg.Transport.Close())
	}
	if shutdown != nil {
		errs = append(errs, shutdown.Error())
	}
	if e.trans != nil {
		errs = append(errs, e.trans.Close())
	}
	e.compacting.Wait()
	if e.storage.Close != nil {
		errs = append(errs, e.storage.Close())
	}
	return errors.Join(errs...)
}
