package sizedtest

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
)

// Name is the node's name.
const Name = "here"

// Removed is the only node that the cluster does not have.
const Removed = "removed"

// Node is a manager with its server. The server checks revisions, and what an agent may write.
type Node struct {
	*sized.Manager
	// Config may be changed before Start.
	Config sized.Config
	t      testing.TB
	stop   func()

	mu          sync.Mutex
	watcher     *sized.Manager                  // nil while no agent has a server; guarded by mu
	records     map[string]*copies.VolumeCopies // guarded by mu
	annotations map[string]string               // guarded by mu
	events      []string                        // guarded by mu
	revision    int                             // guarded by mu
}

// New returns a node that has its copies below dir. It does not run before Start.
func New(t testing.TB, dir string) *Node {
	testkit.RequireRoot(t)
	n := &Node{t: t, stop: func() {}, records: map[string]*copies.VolumeCopies{}, annotations: map[string]string{}}
	n.Config = sized.Config{Node: Name, Dir: filepath.Join(dir, copies.DirName), MountDir: t.TempDir(), API: n, Trash: NoTrash{}, Cached: n.cached, Event: n.event,
		Headroom: func(int64) int64 { return 0 }, Kill: func(types.UID) error { return nil }, Log: slog.New(slog.DiscardHandler)}
	n.Config.HasNode = func(_ context.Context, name string) (bool, error) { return name != Removed, nil }
	t.Cleanup(n.Reboot)
	return n
}

// Start stops the previous agent and starts a new one. If server is false, the agent gets no records and its requests fail.
func (n *Node) Start(server bool) {
	n.Stop()
	synced := make(chan struct{})
	n.Config.Synced = synced
	m, err := sized.Open(n.Config)
	testkit.Must(n.t, err)
	n.Manager = m
	if server {
		n.mu.Lock()
		n.watcher = m
		for _, record := range n.records {
			m.Observe(nil, record)
		}
		n.mu.Unlock()
		close(synced)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() { m.Run(ctx) })
	n.stop = func() {
		cancel()
		group.Wait()
		// A real agent's last step ends with its process. Here it would go on, and undo what the test does next.
		testkit.Await(n.t, "the stopped agent has finished its last step", func() bool { return !m.Busy() })
	}
}

// Stop stops the agent, and leaves its mounts and devices in place.
func (n *Node) Stop() {
	n.stop()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.watcher = nil
}

// Reboot stops the agent and removes its mounts and devices. It retries, because a mount or a device may still be busy.
func (n *Node) Reboot() {
	n.Stop()
	testkit.Await(n.t, "the node has no mounts and no loop devices", func() bool {
		var err error
		entries, _ := os.ReadDir(n.Config.MountDir)
		for _, e := range entries {
			err = errors.Join(err, diskimage.Unmount(filepath.Join(n.Config.MountDir, e.Name())))
		}
		return errors.Join(err, loop.DetachBelow(n.Config.Dir)) == nil
	})
}

// Create adds a record, as the leader does. Without copies in spec, it has a new copy on this node.
func (n *Node) Create(name string, spec copies.Spec) {
	if spec.Copies == nil {
		spec.Copies = []copies.Copy{{Node: Name, ID: 1, State: copies.Current}}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec})
}

// Change changes a record, as the leader does.
func (n *Node) Change(name string, change func(*copies.VolumeCopies)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	next := n.records[name].DeepCopy()
	change(next)
	n.store(next)
}

// Forget removes a record from the server without telling the agent, as a restore does, and returns the record.
func (n *Node) Forget(name string) *copies.VolumeCopies {
	n.mu.Lock()
	defer n.mu.Unlock()
	record := n.records[name]
	delete(n.records, name)
	return record
}

func (n *Node) store(record *copies.VolumeCopies) {
	n.revision++
	record.ResourceVersion = strconv.Itoa(n.revision)
	n.records[record.Name] = record
	switch {
	case n.watcher == nil:
	case record.Spec.On(Name) == nil:
		n.watcher.Observe(record, nil)
	default:
		n.watcher.Observe(nil, record)
	}
}

// Spec returns the present Spec of a record.
func (n *Node) Spec(name string) *copies.Spec {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &n.records[name].DeepCopy().Spec
}

var errNoServer = errors.New("no server answers")

// Get implements sized.API.
func (n *Node) Get(_ context.Context, name string) (*copies.VolumeCopies, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.watcher == nil:
		return nil, errNoServer
	case n.records[name] == nil:
		return nil, apierrors.NewNotFound(copies.Resource.GroupResource(), name)
	}
	return n.records[name].DeepCopy(), nil
}

// Update implements sized.API.
func (n *Node) Update(_ context.Context, record *copies.VolumeCopies) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.records[record.Name]
	switch {
	case n.watcher == nil:
		return errNoServer
	case old.ResourceVersion != record.ResourceVersion:
		return apierrors.NewConflict(copies.Resource.GroupResource(), record.Name, errors.New("it has changed"))
	}
	if err := copies.CheckAgentWrite(old, &record.Spec, Name); err != nil {
		n.t.Errorf("the agent writes %+v over %+v: %v", record.Spec, old.Spec, err)
		return err
	}
	n.store(record.DeepCopy())
	return nil
}

// Annotate implements sized.API.
func (n *Node) Annotate(_ context.Context, key, value string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.annotations[key] = value
	return nil
}

func (n *Node) cached() *corev1.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: Name, Annotations: maps.Clone(n.annotations)}}
}

// Offer returns the Node's offer.
func (n *Node) Offer() copies.Offer { return copies.OfferOf(n.cached()) }

func (n *Node) event(_ corev1.ObjectReference, _, reason, _ string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, reason)
}

// Events returns the reasons of all Events so far.
func (n *Node) Events() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.events
}

// NoTrash is a sized.Trash that is turned off.
type NoTrash struct{}

// Put implements sized.Trash.
func (NoTrash) Put(context.Context, *copies.VolumeCopies) (bool, error) { return false, nil }

// Has implements sized.Trash.
func (NoTrash) Has(string) bool { return false }

// Bytes implements sized.Trash.
func (NoTrash) Bytes(string) int64 { return 0 }

// MakeRoom implements sized.Trash.
func (NoTrash) MakeRoom(_ context.Context, _ string, enough func() bool) { enough() }
