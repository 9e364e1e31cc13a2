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

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// Mirror replicates the volumes whose records have a Mirror, and owns their loop devices. Package replicated implements it.
type Mirror interface {
	// Keep receives each revision of a record once the node's copy has a Size, unless the copy is Retired or removable. It
	// must not block.
	Keep(record *copies.VolumeCopies)
	// Open promotes the copy. It needs no server if the volume is already open. An error explains why the caller must wait.
	// It is safe to repeat, and is called four times a second while a pod is waiting.
	Open(ctx context.Context, name string) (device string, err error)
	// Close demotes the copy after it has been unmounted. It is safe to repeat, and may be called before the first Keep.
	Close(ctx context.Context, name string) error
	// Drop stops the replication and frees the loop devices. It is safe to repeat. If the node has lost a volume that is
	// still in use, Drop is called after Abort, and must unblock the device's pending I/O.
	Drop(ctx context.Context, name string) error
}

// API makes requests to a server, and returns Kubernetes API errors.
type API interface {
	Get(ctx context.Context, name string) (*copies.VolumeCopies, error)
	// Update writes a record, and fails with a conflict if its resourceVersion is out of date.
	Update(ctx context.Context, record *copies.VolumeCopies) error
	// Annotate sets an annotation of the agent's Node.
	Annotate(ctx context.Context, key, value string) error
}

// Trash keeps the disk images of deleted volumes for a while. Package inventory implements it.
type Trash interface {
	// Put marks the image of a deleted record as trash. If it reports false, the caller erases the image instead.
	// Otherwise it has tried to report the image on the Node, so call it before taking the copy out of the record.
	Put(ctx context.Context, record *copies.VolumeCopies) (kept bool, err error)
	// Has reports whether an image is in the trash.
	Has(name string) bool
	// Bytes returns the space that the trash takes on the file system of dir.
	Bytes(dir string) int64
	// MakeRoom erases the oldest trash on the file system of dir, until enough reports true or no trash is left.
	MakeRoom(ctx context.Context, dir string, enough func() bool)
}

// Config describes the node. Only Mirror and NoReplicated may be nil.
type Config struct {
	Node string
	// Dir holds the copies, and MountDir their mount points. Both are created when they are first needed.
	Dir, MountDir string
	API           API
	Trash         Trash
	// Synced is closed once Observe has received all records.
	Synced <-chan struct{}
	// Cached returns the agent's Node without a request, or nil.
	Cached func() *corev1.Node
	// HasNode reports whether the cluster has a Node with this name.
	HasNode func(ctx context.Context, name string) (bool, error)
	// Headroom returns how many bytes must stay free on a disk of this capacity to avoid evicting pods.
	Headroom func(capacity int64) int64
	// Kill sends SIGKILL to all processes of a pod, without waiting for them to exit.
	Kill   func(pod types.UID) error
	Event  func(about corev1.ObjectReference, kind, reason, message string)
	Mirror Mirror
	// NoReplicated returns the reason why the machine cannot run replicated volumes, or "" if it can.
	NoReplicated func() string
	Log          *slog.Logger
}

// Manager manages the copies on one node.
type Manager struct {
	cfg     Config
	added   signal // a volume has no worker yet
	resized signal // the room for images may have changed

	mu      sync.Mutex         // never held during a request to a device, a server or Mirror
	volumes map[string]*volume // guarded by mu
}

// signal wakes a goroutine. It buffers one wake-up, so raise never blocks.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Open returns a Manager that knows the copies that the previous agent left behind, and their pods. It needs no server.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, added: make(signal, 1), resized: make(signal, 1), volumes: map[string]*volume{}}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list disk images: %w", err)
	}
	for _, e := range entries {
		if isCopyDir(e) {
			m.add(e.Name()).load() // logs unreadable state, which is rebuilt from the record later
		}
	}
	return m, nil
}

// Dir returns the directory of the node's copy. It is removed with the copy.
func (m *Manager) Dir(name string) string { return filepath.Join(m.cfg.Dir, name) }

// ImagePath returns the disk image of the node's copy.
func (m *Manager) ImagePath(name string) string { return filepath.Join(m.Dir(name), imageFile) }

// Observe handles a change to a record that has a copy on this node. As in a client.Cache, old is nil for a new record and
// now is nil for a deleted one. Only one goroutine may call it.
func (m *Manager) Observe(old, now *copies.VolumeCopies) {
	named := now
	if now == nil {
		named = old
	}
	name := named.Name
	if !filepath.IsLocal(name) || name == "." || filepath.Base(name) != name {
		return // the name would not be a directory directly below Dir
	}
	own := m.own(now)
	hasImage := own != nil && own.Size > 0
	if hasImage && now.Spec.Mirror != nil && m.cfg.Mirror != nil && !m.obsolete(now) {
		m.cfg.Mirror.Keep(now)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[name]
	if v == nil {
		v = m.add(name)
	}
	if err := v.checkLendable(now); err != nil {
		v.recall(err)
	}
	// Interrupt the worker if the copy that it is working on is gone, has been replaced, or has just become obsolete.
	if before := m.own(v.record); before != nil {
		goneOrReplaced := own == nil || own.ID != before.ID
		if goneOrReplaced || (m.obsolete(now) && !m.obsolete(v.record)) {
			v.cancelStep()
		}
	}
	v.record = now
	v.wake.raise()
	v.announce()
}

// own returns this node's copy in a record. It returns nil if there is none, or if record is nil.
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

// Busy reports whether any volume is being worked on. That can outlast Run, which does not wait for a device that hangs.
func (m *Manager) Busy() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		if len(v.turn) > 0 {
			return true
		}
	}
	return false
}

// Run runs the workers and keeps the Node's offer up to date until ctx is canceled. It leaves mounts and loop devices in
// place.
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
			m.recallAll(errStopping)
			return
		}
	}
}
