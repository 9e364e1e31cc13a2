package keyring

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
)

// stepBackoff sets the delay before a failed step is retried.
var stepBackoff = backoff.Policy{First: 200 * time.Millisecond, Max: 5 * time.Second}

// Errors of Rotate and Drop; compare with errors.Is.
var (
	// ErrUnavailable means that the change could not be made now. Nothing was changed, unless consensus says otherwise.
	ErrUnavailable = errors.New("the key ring cannot be changed now")
	// ErrNeeded means that a key cannot be dropped, because it is in use or may be.
	ErrNeeded = errors.New("the key is still needed")
	// ErrPending means that a key can be dropped soon, once the backups have been given another one.
	ErrPending = errors.New("the key cannot be dropped yet")
	// ErrUnknown means that the cluster has no such key.
	ErrUnknown = errors.New("the cluster has no such key")
)

// Store is this server's copy of the state.
type Store interface {
	View() fsm.View
	WaitChange(ctx context.Context, revision uint64, resources ...string) error
}

// Cluster is the Raft group.
type Cluster interface {
	Linearize(ctx context.Context) error
	Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error)
	Members() []consensus.Member
	Leader() (name, address string, self bool)
}

// Disk is this server's stored data, which is encrypted with the ring.
type Disk interface {
	// KeysNeeded returns the keys without which the disk cannot be read; perhaps more, never fewer.
	KeysNeeded() ([]string, error)
	// Reseal re-encrypts with the primary key any data that uses another key.
	Reseal(ctx context.Context) error
}

// Config holds the dependencies of a Manager.
type Config struct {
	// Name is this server's name.
	Name string
	// Path is the ring file.
	Path string
	// Keys is the ring that the disk is encrypted with. Only the Manager swaps it.
	Keys    *encryption.Holder
	Store   Store
	Cluster Cluster
	Disk    Disk
	// Backups returns the places where this server retains backups. It must be set before Handler serves a request.
	Backups func(context.Context) []holtapi.BackupStore
	// Release returns nil once the backups of volumes and images open without a key. It fails with ErrPending if that is only a
	// matter of time. It must be set before Handler serves a request, unless there are no such backups.
	Release func(ctx context.Context, id string) error
	// StoreSealed stores a key, sealed to a recovery key, in the backup location. It is nil without a location.
	StoreSealed func(ctx context.Context, recoveryKey, key string, sealed []byte) error
	// Encode makes the stored form of a Secret.
	Encode func(fsm.Value) ([]byte, error)
	// Transport reaches the other servers, with this server's certificate.
	Transport http.RoundTripper
	Log       *slog.Logger
}

// Manager keeps a server's key ring in sync with the cluster's listing.
type Manager struct {
	Config
	peers peers

	// changes is held while the ring is changed: in the file first, then in Keys.
	changes         sync.Mutex
	appliedRevision uint64 // the listing's revision that this server has fully applied; only Run uses it
	// storedKeys has the pairs of a recovery key's ID and a key's ID for which StoreSealed has succeeded in this process.
	storedKeys sync.Map
}

// New creates a Manager. It does nothing until Run is called.
func New(c Config) *Manager {
	return &Manager{Config: c, peers: peers{client: &http.Client{Transport: c.Transport}}}
}

// Run follows the listing until ctx ends. It first waits for this server to catch up, because replaying an old listing
// could bring back an old key.
func (m *Manager) Run(ctx context.Context) {
	defer m.peers.client.CloseIdleConnections()
	m.retry(ctx, m.Cluster.Linearize)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.keepSealed(ctx) })
	for ctx.Err() == nil {
		seen := m.Store.View().Revision()
		m.retry(ctx, m.follow)
		_ = m.Store.WaitChange(ctx, seen, secretKey.Resource) // it fails with ctx only
	}
}

// retry does a step until it succeeds or ctx ends. A change of Secrets cuts the delay short.
func (m *Manager) retry(ctx context.Context, step func(context.Context) error) {
	for delay := stepBackoff.First; ctx.Err() == nil; delay = stepBackoff.Next(delay) {
		seen := m.Store.View().Revision()
		err := step(ctx)
		if err == nil {
			return
		}
		// report only logs the failure. Every error is retried.
		m.report(ctx, err, delay)
		wait, cancel := context.WithTimeout(ctx, delay)
		_ = m.Store.WaitChange(wait, seen, secretKey.Resource) // it fails with wait only
		cancel()
	}
}

// report logs a failed step. It only warns once the backoff has reached its maximum, because most failures are brief.
func (m *Manager) report(ctx context.Context, err error, delay time.Duration) {
	level := slog.LevelDebug
	if delay == stepBackoff.Max {
		level = slog.LevelWarn
	}
	m.Log.Log(ctx, level, "the key ring does not match the cluster's list of keys yet; retrying", "error", err)
}

// follow brings this server's ring and disk in line with the listing.
func (m *Manager) follow(ctx context.Context) error {
	l := load(m.Store.View())
	if l.secret == nil || l.revision == m.appliedRevision {
		return nil
	}
	allAnswered, err := m.adopt(ctx, l)
	if err != nil {
		return err
	}
	if len(l.KeyListing) == 0 || !m.Keys.Ring().Has(l.KeyListing[0].ID) {
		return m.relist(ctx, l, allAnswered)
	}
	needed, err := m.reseal(ctx)
	if err != nil {
		return err
	}
	if err := m.prune(l, needed); err != nil {
		return err
	}
	if len(needed) > 1 {
		return fmt.Errorf("the data on disk is still encrypted with more than one key: %v", needed)
	}
	m.appliedRevision = l.revision
	return nil
}

// adopt adds the listed keys to the ring, in the listed order. allAnswered is false if a server could not be asked for a
// key.
func (m *Manager) adopt(ctx context.Context, l listed) (allAnswered bool, err error) {
	missing := slices.DeleteFunc(l.IDs(), m.Keys.Ring().Has)
	fetched, allAnswered := m.peers.rings(ctx, m.others(), missing)
	return allAnswered, m.change(func(ring encryption.Ring) (encryption.Ring, error) {
		ring, err := ring.With(fetched)
		if err != nil {
			return encryption.Ring{}, err
		}
		return ring.First(l.IDs()...), nil
	})
}

// relist makes the leader list its own ring when no server has the listed primary key. That happens if the key was lost, or
// if the state was restored from an older backup. It is safe, because no data is encrypted with a key that no server has.
func (m *Manager) relist(ctx context.Context, l listed, allAnswered bool) error {
	_, _, self := m.Cluster.Leader()
	if !allAnswered || !self {
		return fmt.Errorf("no reachable server has the primary key; the listed keys are %v", l.IDs())
	}
	own := ListingOf(m.Keys.Ring()).Marked(l.Marks())
	m.Log.Warn("no server has the cluster's primary key; replacing the cluster's key list with this server's keys", "listed", l.IDs(), "own", own.IDs())
	return m.propose(ctx, l, own)
}

// reseal re-encrypts any data that does not use the primary key, and returns the keys that the disk needs afterwards.
func (m *Manager) reseal(ctx context.Context) ([]string, error) {
	needed, err := m.Disk.KeysNeeded()
	if err != nil || len(needed) <= 1 {
		return needed, err
	}
	began := time.Now()
	if err := m.Disk.Reseal(ctx); err != nil {
		return nil, err
	}
	m.Log.Info("re-encrypted this server's data", "key", m.Keys.Ring().Primary(), "took", time.Since(began))
	return m.Disk.KeysNeeded()
}

// prune removes the keys that are neither listed nor needed. It keeps a key that is newer than the primary key, because a
// rotation may be about to list it.
func (m *Manager) prune(l listed, needed []string) error {
	return m.change(func(ring encryption.Ring) (encryption.Ring, error) {
		var keep []string
		for _, key := range ring.Keys() {
			if l.has(key.ID) || slices.Contains(needed, key.ID) || key.Created.After(l.KeyListing[0].Created) {
				keep = append(keep, key.ID)
			}
		}
		return ring.Only(keep...), nil
	})
}

// change replaces the ring with the result of next. It writes the file first, so that no data is ever encrypted with a key
// that a crash could lose.
func (m *Manager) change(next func(encryption.Ring) (encryption.Ring, error)) error {
	m.changes.Lock()
	defer m.changes.Unlock()
	return m.changeLocked(next)
}

// changeLocked saves the ring that next returns, and then starts using it. After an error, the server keeps using its
// current ring.
func (m *Manager) changeLocked(next func(encryption.Ring) (encryption.Ring, error)) error {
	current := m.Keys.Ring()
	ring, err := next(current)
	if err != nil || ring.Equal(current) {
		return err
	}
	if err := save(m.Path, ring); err != nil {
		return err
	}
	m.Keys.Swap(ring)
	return nil
}

func (m *Manager) others() []consensus.Member {
	return slices.DeleteFunc(m.Cluster.Members(), func(member consensus.Member) bool { return member.Name == m.Name })
}
