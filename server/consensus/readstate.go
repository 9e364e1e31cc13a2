package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// ReadState fills the empty store from the data directory of a stopped server, until enough returns true or the log ends.
// The last entries may never have been committed. It uses cfg and fails like OpenSurvivor.
func ReadState(cfg Config, store *fsm.Store, enough func(fsm.View) bool) error {
	s, err := openStopped(cfg)
	if err != nil {
		return err
	}
	err = s.replay(store, enough)
	switch {
	case s.sealed != nil && s.sealed.Missing() != nil:
		err = s.sealed.Missing()
	case err != nil && !errors.Is(err, ErrDamaged):
		err = fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return errors.Join(err, s.Close())
}

// replay restores a snapshot into store, and applies the entries after it until enough returns true.
func (s *Survivor) replay(store *fsm.Store, enough func(fsm.View) bool) (failed error) {
	defer disk.RecoverDamage(&failed)
	m := newOfflineMachine(store, func(err error) { failed = err })
	restored, err := s.restoreSnapshot(m)
	if err != nil {
		return err
	}
	last, err := s.storage.Log.LastIndex()
	if err != nil {
		return err
	}
	for i := restored + 1; i <= last && failed == nil && !enough(store.View()); i++ {
		var l raft.Log
		if err := s.storage.Log.GetLog(i, &l); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if l.Type == raft.LogCommand {
			m.Apply(&l) // sets failed if the entry cannot be applied
		}
	}
	return failed
}

// restoreSnapshot restores the newest snapshot that can be read, as Open does, and returns its index. It returns the
// collected errors only if no snapshot could be restored.
func (s *Survivor) restoreSnapshot(m *machine) (index uint64, errs error) {
	snapshots, err := s.storage.Snapshots.List()
	if err != nil {
		return 0, err
	}
	for _, meta := range snapshots {
		_, content, err := s.storage.Snapshots.Open(meta.ID)
		if err == nil {
			err = m.Restore(content) // closes content
		}
		if err == nil {
			return meta.Index, nil
		}
		errs = errors.Join(errs, err)
	}
	return 0, errs
}
