package dra

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/devices/checkpoint"
	"github.com/holt-project/holt/internal/client"
)

// API sends requests to the cluster.
type API interface {
	Do(ctx context.Context, r client.Request, out any) error
}

// Config configures a Manager.
type Config struct {
	Node       string
	Checkpoint string
	API        API
	// Changed is called when a driver has connected, a claim was unprepared, or a device's health has changed. It must not
	// block.
	Changed func()
	Log     *slog.Logger
}

// Manager knows the DRA drivers of a node, and the claims of its pods.
type Manager struct {
	cfg      Config
	watchers sync.WaitGroup // of the drivers' connections and health
	wipeDue  chan struct{}  // holds one wake-up

	mu        sync.Mutex
	claims    map[string]*claim    // by NAMESPACE/NAME; guarded by mu
	file      *checkpoint.File     // has claims; guarded by mu
	endpoints []*endpoint          // the newest is last; guarded by mu
	wipes     map[string]time.Time // when the slices of each absent driver are deleted; guarded by mu
	stopped   bool                 // guarded by mu
}

// claim is a ResourceClaim that pods of this node use. Manager.mu guards it.
type claim struct {
	ID   claimID     `json:"id"`
	Pods []types.UID `json:"pods"`
	// Drivers has all drivers of the claim's allocation, with the devices that each has prepared.
	Drivers map[string][]Device `json:"drivers"`
	// prepared has the drivers that this agent has asked. It is not saved, because a reboot undoes their work.
	prepared    []string
	unpreparing bool
}

func keyOf(namespace, name string) string { return namespace + "/" + name }

// Open reads the checkpoint.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, wipeDue: make(chan struct{}, 1), claims: map[string]*claim{}, wipes: map[string]time.Time{}}
	var err error
	if m.file, err = checkpoint.Open(cfg.Checkpoint, &m.claims); err != nil {
		return nil, err
	}
	return m, nil
}

// Run deletes the ResourceSlices of absent drivers until ctx is canceled, and then disconnects from all drivers.
func (m *Manager) Run(ctx context.Context) {
	m.wipeSlices(ctx)
	m.mu.Lock()
	m.stopped = true
	for _, e := range m.endpoints {
		e.disconnect()
	}
	m.mu.Unlock()
	m.watchers.Wait()
}

// Holders returns the pods that have claims. A pod may appear more than once.
func (m *Manager) Holders() (uids []types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.claims {
		uids = append(uids, c.Pods...)
	}
	return uids
}
