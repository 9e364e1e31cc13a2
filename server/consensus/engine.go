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
	sealed  *disk.Sealed // the same storage; nil without encryption
	mux     *mux
	trans   *transport
	raft    *raft.Raft

	startup    startup
	compactor  *compactor
	compacting sync.WaitGroup // not part of the lifetime: a snapshot may wait until raft shuts down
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
	now := &step{does: "verifies the log", unit: "entries", total: last + 1 - first}
	defer e.startup.begin(now)()
	return logs, disk.Verify(verifiedLog{logs, now})
}

// compact runs the compactor until ctx ends.
func (e *engine) compact(ctx context.Context, m *machine, logs *sizedLog) {
	e.compactor = &compactor{cfg: e.cfg, store: m.store, storage: e.storage, log: logs, trans: e.trans, raft: e.raft,
		grown: m.growth.grown, found: e.raft.LastIndex()}
	e.compacting.Go(func() { e.compactor.loop(ctx) })
}

func (e *engine) start(self *serverID, conf *raft.Config, machine raft.FSM, logs raft.LogStore, existing bool) (err error) {
	stable := e.storage.Stable
	snapshots := e.storage.Snapshots
	defer disk.RecoverDamage(&err) // the library panics if entries are missing between snapshot and log
	if !existing && e.cfg.Bootstrap {
		if err := self.begin(); err != nil {
			return err
		}
		first := raft.Server{ID: conf.LocalID, Address: e.trans.LocalAddr()}
		alone := raft.Configuration{Servers: []raft.Server{first}}
		if err := raft.BootstrapCluster(conf, logs, stable, snapshots, e.trans, alone); err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
	}
	defer e.startup.begin(&step{does: "looks for the members in the log"})()
	e.raft, err = raft.NewRaft(conf, machine, logs, stable, snapshots, e.trans)
	if err == nil {
		e.trans.in.running(e.raft)
	}
	if e.sealed != nil && e.sealed.Missing() != nil {
		return e.sealed.Missing() // also if an older snapshot could be read: the keys are to be mended first
	}
	if err != nil && existing {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return err
}

// close closes what Open has opened so far.
func (e *engine) close() error {
	var errs []error
	var done raft.Future
	if e.raft != nil {
		done = e.raft.Shutdown()
	}
	if e.trans != nil {
		e.trans.interrupt()
	}
	if e.mux != nil {
		errs = append(errs, e.mux.Close()) // ends the messages that raft's goroutines wait for
	} else if e.cfg.Transport != nil {
		errs = append(errs, e.cfg.Transport.Close())
	}
	if done != nil {
		errs = append(errs, done.Error())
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
