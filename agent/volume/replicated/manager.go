package replicated

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

// pollInterval is how often the kernel's status and questions are read while the node has a replicated volume.
const pollInterval = 200 * time.Millisecond

// openTimeout is how long Manager.Open keeps trying before it returns an error.
const openTimeout = 3 * time.Second

var errNoRecord = errors.New("the agent has not received the volume's record yet")

// Engine controls DRBD. It is a drbd.Engine, except in tests.
type Engine interface {
	Status() (map[int]drbd.Status, error)
	Calls() ([]drbd.Call, error)
	Do(drbd.Command, drbd.Resource) error
}

// API reads and writes the records of volumes. Update fails with a conflict if the resourceVersion is out of date.
type API interface {
	Get(ctx context.Context, name string) (*copies.VolumeCopies, error)
	Update(ctx context.Context, record *copies.VolumeCopies) error
}

// Images is the part of sized.Manager that knows the disk images and their users. No method waits for a device.
type Images interface {
	ImagePath(name string) string
	Used(name string) bool
	// Abort kills the pods that use a volume.
	Abort(name string) error
}

// Addresses are where the node's copies listen.
type Addresses struct {
	// Tunnel is for the volumes whose records ask for encryption, and Default is for all others. Tunnel must be in the node's
	// pod subnet, because WireGuard carries no other addresses.
	Default, Tunnel netip.Addr
}

func (a Addresses) of(record *copies.VolumeCopies) netip.Addr {
	if record.Encryption().UsesTunnel() {
		return a.Tunnel
	}
	return a.Default
}

// Config describes the node.
type Config struct {
	Node      string
	Addresses Addresses
	// Dir holds a note file for each DRBD device. The notes do not have to survive a reboot.
	Dir    string
	Engine Engine
	// CheckHandler fails while the kernel cannot ask its questions. It may be nil.
	CheckHandler func() error
	API          API
	Log          *slog.Logger
}

// Manager manages the replicated volumes of one node. It implements sized.Mirror.
type Manager struct {
	// Images must be set before any method is called.
	Images Images
	cfg    Config
	added  chan struct{}

	mu      sync.Mutex         // never held during a request to the engine or a server
	volumes map[string]*volume // guarded by mu
}

// Open returns a Manager that knows the devices that the previous agent left behind.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, added: make(chan struct{}, 1), volumes: map[string]*volume{}}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list replicated volumes: %w", err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), datadir.HalfSuffix) {
			m.add(e.Name()).load() // logs an unreadable note, which is rebuilt from the record later
		}
	}
	return m, nil
}

// raise wakes the goroutine that waits on the channel. It never blocks.
func raise(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Keep hands the latest revision of a record to the volume's worker. The record must have a copy on this node.
func (m *Manager) Keep(record *copies.VolumeCopies) {
	if record.Spec.PeerOf(m.cfg.Node) == nil {
		return // the volume is being deleted
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[record.Name]
	if v == nil {
		v = m.add(record.Name)
	}
	v.record = record
	raise(v.wake)
}

func (m *Manager) find(name string) *volume {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.volumes[name]
}

// Open promotes this node's copy and returns its block device. Images.Used must report the volume as used. An error
// explains why the volume is not ready yet, and the caller should try again.
func (m *Manager) Open(ctx context.Context, name string) (device string, err error) {
	v := m.find(name)
	if v == nil {
		return "", errNoRecord
	}
	deadline := time.Now().Add(openTimeout)
	for {
		// A failed step is retried until the deadline. Only the last error can become part of the explanation.
		s, err := v.step(ctx)
		if s.kernel.Primary && s.usedHere && !s.lost() {
			return s.resource.Device(), nil
		}
		if time.Now().After(deadline) || !sleep.For(ctx, pollInterval/4) {
			return "", s.whyNotOpen(err)
		}
	}
}

// Close demotes this node's copy once Images.Used reports the volume as unused.
func (m *Manager) Close(ctx context.Context, name string) (err error) {
	v := m.find(name)
	if v == nil {
		return nil
	}
	defer raise(v.wake)
	for range 2 { // the second step sees the result of the first
		var s situation
		s, err = v.step(ctx)
		if errors.Is(err, errNoStatus) {
			return err
		}
		// s is empty if the step failed in another way before it acted. That error is dropped, and the worker, which is
		// woken on return, tries again.
		if !s.kernel.Primary || s.usedHere {
			return ctx.Err()
		}
	}
	return err
}

// Drop removes a volume's DRBD device. It fails while the device is open, but it still unblocks any pending I/O.
func (m *Manager) Drop(ctx context.Context, name string) error {
	v := m.find(name)
	if v == nil {
		return nil
	}
	v.locked(func() { v.record = nil })
	return v.inTurn(ctx, v.drop)
}

// Run runs a worker for each volume and answers DRBD's questions until ctx is canceled. It leaves the devices in place, so
// pods keep running while the agent restarts.
func (m *Manager) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	lastLogged := ""
	for ctx.Err() == nil {
		if m.startWorkers(ctx, &group) == 0 {
			select {
			case <-m.added:
			case <-ctx.Done():
			}
			continue
		}
		// Keep polling after a failure, and do not log the same error twice in a row.
		if err := m.watchKernel(ctx, &group); err != nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			m.cfg.Log.Error("cannot read the state of DRBD, so replicated volumes may stay frozen", "error", err)
		}
		sleep.OrWake(ctx, pollInterval, m.added)
	}
}

// startWorkers starts a worker for each volume that has none yet, and returns the number of volumes.
func (m *Manager) startWorkers(ctx context.Context, group *sync.WaitGroup) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		if !v.hasWorker {
			v.hasWorker = true
			group.Go(func() { v.run(ctx) })
		}
	}
	return len(m.volumes)
}

// watchKernel wakes the workers whose devices have changed, and passes on the kernel's questions. It does each of the two
// even if the other fails, because an unanswered question can keep a volume frozen.
func (m *Manager) watchKernel(ctx context.Context, group *sync.WaitGroup) error {
	calls, callErr := m.cfg.Engine.Calls()
	devices, err := m.cfg.Engine.Status()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		// If Status has failed, no worker is woken.
		if status := devices[v.note.Minor]; err == nil && status != v.polled {
			v.polled = status
			raise(v.wake)
		}
	}
	for _, call := range calls {
		if v := m.owner(call.Minor); v != nil {
			v.calls++
			group.Go(func() { v.answer(ctx, call) })
		} else {
			call.Answer(false) // ignores a failed write, because a handler that has exited needs no reply
		}
	}
	return errors.Join(callErr, err)
}

// owner returns the volume whose device has this minor number, or nil. The caller holds mu.
func (m *Manager) owner(minor int) *volume {
	for _, v := range m.volumes {
		if v.note.Minor == minor {
			return v
		}
	}
	return nil
}
