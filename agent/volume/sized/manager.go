package sized

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/copies"
)

// Mirror runs the replication of the volumes whose records have a Mirror. It owns their loop devices.
type Mirror interface {
	// Keep gets each revision of a record, once the node's copy has a Size and is neither Retired nor removable. It must not block.
	Keep(record *copies.VolumeCopies)
	// Open promotes the copy. It needs no server for an open volume. An error says why the caller must wait. It may be repeated,
	// and is repeated four times a second while a pod waits.
	Open(ctx context.Context, name string) (device string, err error)
	// Close demotes the copy, after the unmount. It may be repeated, and may come before the first Keep.
	Close(ctx context.Context, name string) error
	// Drop ends the replication, and frees the loop devices. It may be repeated. If the node has lost a volume that is still
	// in use, Drop follows Abort, and must let the device's requests end.
	Drop(ctx context.Context, name string) error
}

// API has the requests to a server. Errors are the API's.
type API interface {
	Get(ctx context.Context, name string) (*copies.VolumeCopies, error)
	// Update writes a record under the precondition of its resourceVersion.
	Update(ctx context.Context, record *copies.VolumeCopies) error
	// Annotate sets an annotation of the agent's Node.
	Annotate(ctx context.Context, key, value string) error
}

// Config describes the node. Only Mirror and NoReplicated may be nil.
type Config struct {
	Node string
	// Dir has the copies, and MountDir their mount points. Both are made when they are needed.
	Dir, MountDir string
	API           API
	// Synced is closed when Observe has got all records.
	Synced <-chan struct{}
	// Cached returns the agent's Node without a request, or nil.
	Cached func() *corev1.Node
	// Headroom returns the bytes that must stay free on a disk of this capacity, or pods are evicted.
	Headroom func(capacity int64) int64
	// Kill sends SIGKILL to all processes of a pod, and does not wait for their end.
	Kill  func(pod types.UID) error
	Event func(about corev1.ObjectReference, kind, reason, message string)
	// NoReplicated says why the machine cannot have replicated volumes. It is empty if the machine can.
	Mirror       Mirror
	NoReplicated func() string
	Log          *slog.Logger
}

// Manager has the copies of one node.
type Manager struct {
	cfg     Config
	added   signal // a volume has no worker yet
	resized signal // the room for images may have changed

	mu      sync.Mutex         // never held during a request to a device, a server or Mirror
	volumes map[string]*volume // guarded by mu
}

// signal holds one wake-up.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Open finds the copies of an earlier agent, and their pods. It needs no server.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, added: make(signal, 1), resized: make(signal, 1), volumes: map[string]*volume{}}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("disk images: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() && e.Name() != "lost+found" {
			m.add(e.Name()).load()
		}
	}
	return m, nil
}

// Dir returns the folder of the node's copy. It is removed with the copy.
func (m *Manager) Dir(name string) string { return filepath.Join(m.cfg.Dir, name) }

// ImagePath returns the disk image of the node's copy.
func (m *Manager) ImagePath(name string) string { return filepath.Join(m.Dir(name), imageFile) }

// Observe takes a change of a record that has a copy on this node, as a client.Cache gives it. One goroutine calls it.
func (m *Manager) Observe(old, now *copies.VolumeCopies) {
	named := now
	if now == nil {
		named = old
	}
	if name := named.Name; !filepath.IsLocal(name) || name == "." || filepath.Base(name) != name {
		return
	}
	own := m.own(now)
	if own != nil && own.Size > 0 && now.Spec.Mirror != nil && m.cfg.Mirror != nil && !m.obsolete(now) {
		m.cfg.Mirror.Keep(now)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[named.Name]
	if v == nil {
		v = m.add(named.Name)
	}
	if before := m.own(v.record); before != nil && (own == nil || own.ID != before.ID || m.obsolete(now) && !m.obsolete(v.record)) {
		v.cancelStep()
	}
	v.record = now
	v.wake.raise()
	v.announce()
}

// own returns the node's copy in a record. Both may be nil.
func (m *Manager) own(record *copies.VolumeCopies) *copies.Copy {
	if record == nil {
		return nil
	}
	return record.Spec.On(m.cfg.Node)
}

// obsolete reports whether the node's copy will never be used again.
func (m *Manager) obsolete(record *copies.VolumeCopies) bool {
	return m.own(record).State == copies.Retired || record.Removable(m.cfg.Node)
}

// find returns a volume and its latest record. Both may be nil.
func (m *Manager) find(name string) (*volume, *copies.VolumeCopies) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v := m.volumes[name]; v != nil {
		return v, v.record
	}
	return nil, nil
}

// Run runs the workers, and keeps the Node's offer, until ctx ends. Mounts and loop devices stay.
func (m *Manager) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { m.keepOffer(ctx) })
	for {
		m.mu.Lock()
		for _, v := range m.volumes {
			if !v.hasWorker {
				v.hasWorker = true
				group.Go(func() { v.run(ctx) })
			}
		}
		m.mu.Unlock()
		select {
		case <-m.added:
		case <-ctx.Done():
			return
		}
	}
}
