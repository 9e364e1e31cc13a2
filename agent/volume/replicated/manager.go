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
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

// poll is how often the kernel's status and questions are read, while the node has a replicated volume.
const poll = 200 * time.Millisecond

// Engine is drbd.Engine.
type Engine interface {
	Status() (map[int]drbd.Status, error)
	Calls() ([]drbd.Call, error)
	Do(drbd.Command, drbd.Resource) error
}

// API reads records, and writes them under the precondition of their resourceVersion.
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

// Config describes the node.
type Config struct {
	Node string
	// Address is where the node's copies listen.
	Address netip.Addr
	// Dir has a note for each device. It need not outlive the kernel.
	Dir    string
	Engine Engine
	API    API
	Log    *slog.Logger
}

// Manager has the replicated volumes of one node. It implements sized.Mirror.
type Manager struct {
	// Images must be set before any method is called.
	Images Images
	cfg    Config
	added  chan struct{}

	mu      sync.Mutex         // never held during a request to the engine or a server
	volumes map[string]*volume // guarded by mu
}

// Open finds the devices of an earlier agent.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, added: make(chan struct{}, 1), volumes: map[string]*volume{}}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("replicated volumes: %w", err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), datadir.HalfSuffix) {
			m.add(e.Name()).load()
		}
	}
	return m, nil
}

func raise(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Keep takes a revision of a record that has a copy on this node.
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

// Open returns the device of a volume that is Used, or the reason to call again.
func (m *Manager) Open(ctx context.Context, name string) (device string, err error) {
	v := m.find(name)
	if v == nil {
		return "", errors.New("the agent has not got the volume's record yet")
	}
	for end := time.Now().Add(3 * time.Second); ; {
		s, err := v.step(ctx)
		if s.kernel.Primary && s.wanted && !s.lost() {
			return s.resource.Device(), nil
		}
		if time.Now().After(end) || !sleep.For(ctx, poll/4) {
			return "", s.whyClosed(err)
		}
	}
}

// Close demotes a volume that is no longer Used.
func (m *Manager) Close(ctx context.Context, name string) (err error) {
	v := m.find(name)
	if v == nil {
		return nil
	}
	defer raise(v.wake)
	for range 2 { // the second step sees the result of the first
		var s situation
		s, err = v.step(ctx)
		if !s.kernel.Primary || s.wanted {
			return ctx.Err()
		}
	}
	return err
}

// Drop removes a volume's device. It fails while the device is open, but lets its requests end.
func (m *Manager) Drop(ctx context.Context, name string) error {
	v := m.find(name)
	if v == nil {
		return nil
	}
	v.locked(func() { v.record = nil })
	return v.inTurn(ctx, v.drop)
}

// Run runs a worker for each volume, and answers the kernel, until ctx ends. The devices stay.
func (m *Manager) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for told := ""; ctx.Err() == nil; {
		if m.startWorkers(ctx, &group) == 0 {
			select {
			case <-m.added:
			case <-ctx.Done():
			}
			continue
		}
		if err := m.watchKernel(ctx, &group); err != nil && err.Error() != told {
			told = err.Error()
			m.cfg.Log.Error("DRBD cannot be read, so replicated volumes may stay frozen", "error", err)
		}
		sleep.OrWake(ctx, poll, m.added)
	}
}

// startWorkers returns the number of volumes.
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

// watchKernel wakes the workers whose devices have changed, and passes on the kernel's questions.
func (m *Manager) watchKernel(ctx context.Context, group *sync.WaitGroup) error {
	calls, callErr := m.cfg.Engine.Calls()
	devices, err := m.cfg.Engine.Status()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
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
			call.Answer(false)
		}
	}
	return errors.Join(callErr, err)
}

// owner returns the volume that has a device, or nil. It needs mu.
func (m *Manager) owner(minor int) *volume {
	for _, v := range m.volumes {
		if v.note.Minor == minor {
			return v
		}
	}
	return nil
}
