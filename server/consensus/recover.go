package consensus

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// ErrNotAServer means that a directory contains no data of a server.
var ErrNotAServer = errors.New("the directory is not a server's data directory")

// Survivor is a stopped server, as read from its data directory.
type Survivor struct {
	cfg     Config
	storage disk.Storage
	sealed  *disk.Sealed // nil without Config.Keys
	self    *serverID

	// Members is the last configuration in the log, which includes this server.
	Members []Member
	// Index and Term identify the last entry. Among several survivors, prefer the highest term, and then the highest index.
	// If any survivor has every acknowledged write, that one does.
	Index, Term uint64
}

// OpenSurvivor opens the data directory of a stopped server in order to recover its cluster. It uses the fields Name,
// Cluster, DataDir, Keys, Storage and Log of cfg. It fails with ErrNotAServer, ErrInUse, ErrForeign, ErrDiverged,
// ErrMissingKey or ErrDamaged, and with ErrNotMember if the server is not in the last configuration. The caller must close
// the Survivor.
func OpenSurvivor(cfg Config) (*Survivor, error) {
	s, err := openStopped(cfg)
	if err != nil {
		return nil, err
	}
	if err := s.read(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// openStopped opens and checks the storage. If a check fails, it closes the storage again.
func openStopped(cfg Config) (_ *Survivor, err error) {
	cfg = cfg.withDefaults()
	// Any other error from Stat is left to the steps below, which open the same directory and file.
	if _, err := os.Stat(filepath.Join(cfg.DataDir, identityFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: there is no %s in %s", ErrNotAServer, identityFile, cfg.DataDir)
	}
	s := &Survivor{cfg: cfg}
	s.storage, err = cfg.Storage(cfg.DataDir, newHCLog(context.Background(), cfg.Log))
	if err != nil {
		return nil, err
	}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close releases the data directory.
func (s *Survivor) Close() error { return s.storage.Close() }

// open checks the storage, repairs the log and loads the server ID. If it fails, the caller must call s.Close.
func (s *Survivor) open() error {
	if err := claimDataDir(s.cfg.DataDir, identity{Cluster: s.cfg.Cluster, Server: s.cfg.Name}); err != nil {
		return err
	}
	if s.cfg.Keys != nil {
		s.sealed = disk.Seal(s.storage, s.cfg.Keys, s.cfg.Cluster)
		s.storage = s.sealed.Storage
	}
	if err := checkQuarantine(s.cfg.DataDir); err != nil {
		return err
	}
	if err := repairLog(s.storage.Log, s.storage.Snapshots); err != nil {
		return err
	}
	if err := disk.Verify(s.storage.Log); err != nil {
		return err
	}
	existing, err := hasState(s.storage)
	if err != nil {
		return err
	}
	if !existing {
		return fmt.Errorf("%w: it has never been a member of a cluster", ErrNotAServer)
	}
	s.self, err = loadServerID(s.cfg.Name, s.storage.Stable, existing)
	return err
}

// read finds the last configuration and the last entry.
func (s *Survivor) read() (err error) {
	defer disk.RecoverDamage(&err) // the library panics on a configuration that it cannot decode
	var configuration raft.Configuration
	snapshots, err := s.storage.Snapshots.List()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if len(snapshots) > 0 { // the newest comes first
		configuration = snapshots[0].Configuration
		s.Index = snapshots[0].Index
		s.Term = snapshots[0].Term
	}
	first, err := s.storage.Log.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	end, err := s.storage.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	for i := max(first, s.Index+1); i <= end; i++ {
		var l raft.Log
		if err := s.storage.Log.GetLog(i, &l); err != nil {
			return fmt.Errorf("%w: entry %d: %v", ErrDamaged, i, err)
		}
		s.Index = l.Index
		s.Term = l.Term
		if l.Type == raft.LogConfiguration {
			configuration = raft.DecodeConfiguration(l.Data)
		}
	}
	for _, m := range configuration.Servers {
		s.Members = append(s.Members, Member{
			Name:    nameOf(m.ID),
			ID:      string(m.ID),
			Address: string(m.Address),
			Voter:   m.Suffrage == raft.Voter,
		})
	}
	_, err = s.member()
	return err
}

// member finds this server in the last configuration. It searches by name, because an interrupted recovery may have left a
// different ID there.
func (s *Survivor) member() (Member, error) {
	for _, m := range s.Members {
		if m.Name == s.cfg.Name {
			return m, nil
		}
	}
	return Member{}, fmt.Errorf("%w: %s had already been removed when it was stopped", ErrNotMember, s.cfg.Name)
}

// Recover makes this server the only member of its cluster. It may be repeated, even after it was interrupted.
//
// It keeps every entry of the log, although it cannot know which of the last ones were committed. Dropping one could lose
// an acknowledged write, while keeping one can at worst apply a write whose outcome the client never learned. Writes that a
// majority had acknowledged but this server had not received are lost, so the objects are treated like those of a backup.
// In that case Recover calls amend once the store has the last entry, and saves the store as amend leaves it.
//
// The server gets a new ID and begins a new Raft lineage, because the same index and term could now mean different entries
// here and on the old members. Those servers, including any that were removed earlier, can neither vote with it nor send it
// entries, and are rejected if they try to join with their old data.
func (s *Survivor) Recover(store *fsm.Store, amend func(*fsm.Store) error) (err error) {
	defer disk.RecoverDamage(&err)
	me, err := s.member()
	if err != nil {
		return err
	}
	next := &serverID{id: raftID(s.cfg.Name, randomID()), stable: s.storage.Stable, lineageMu: newChanMutex()}
	alone := raft.Configuration{Servers: []raft.Server{{ID: next.id, Address: raft.ServerAddress(me.Address)}}}

	var applyErr error
	var m raft.FSM = newOfflineMachine(store, func(err error) { applyErr = err })
	if len(s.Members) > 1 { // a server that was the only member cannot have missed a committed entry
		m = laggingFSM{FSM: m, store: store, amend: amend}
	}
	_, trans := raft.NewInmemTransport(raft.ServerAddress(me.Address))
	defer func() { err = errors.Join(err, trans.Close()) }()
	conf := s.cfg.raft(next.id, newHCLog(context.Background(), s.cfg.Log))
	err = raft.RecoverCluster(conf, m, s.storage.Log, s.storage.Stable, newestSnapshotOnly{s.storage.Snapshots}, trans, alone)
	// A missing key is checked first, because it would otherwise be reported as damage.
	if s.sealed != nil && s.sealed.Missing() != nil {
		return s.sealed.Missing()
	}
	err = errors.Join(err, applyErr)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}

	// The configuration on disk now has the new ID. If the process exits here, the server still has its old ID and so is
	// not a member of any cluster, and the recovery can be repeated.
	if err := s.storage.Stable.Set(keyDiskID, []byte(next.diskID())); err != nil {
		return fmt.Errorf("store the new server ID: %w", err)
	}
	if err := s.storage.Stable.Set(keyLineage, []byte(randomID())); err != nil {
		return fmt.Errorf("store the new Raft lineage: %w", err)
	}
	return nil
}

// laggingFSM is the state machine of a server whose log may lack committed entries. It treats the objects as a backup's.
type laggingFSM struct {
	raft.FSM
	store *fsm.Store
	amend func(*fsm.Store) error
}

// Snapshot implements raft.FSM. A recovery calls it once, after the last entry.
func (l laggingFSM) Snapshot() (raft.FSMSnapshot, error) {
	if err := l.store.TreatAsBackup(); err != nil {
		return nil, err
	}
	if err := l.amend(l.store); err != nil {
		return nil, err
	}
	return l.FSM.Snapshot()
}

// newestSnapshotOnly hides all snapshots but the newest. If that one cannot be read, the library would otherwise fall back
// to an older one and lose the writes in between.
type newestSnapshotOnly struct{ raft.SnapshotStore }

// List implements raft.SnapshotStore.
func (n newestSnapshotOnly) List() ([]*raft.SnapshotMeta, error) {
	all, err := n.SnapshotStore.List()
	return all[:min(1, len(all))], err
}

// newOfflineMachine returns a machine for replaying the log of a stopped server. If an entry cannot be applied, the machine
// calls onFailure and skips all later entries, without blocking as the machine of a running server does.
func newOfflineMachine(store *fsm.Store, onFailure func(error)) *machine {
	stopped := make(chan struct{})
	close(stopped)
	return &machine{store: store, digests: &digests{}, fatal: onFailure, stop: stopped}
}
