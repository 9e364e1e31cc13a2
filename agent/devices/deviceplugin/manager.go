package deviceplugin

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/devices/checkpoint"
)

// Config configures a Manager.
type Config struct {
	// Dir has kubelet.sock and the plugins' sockets.
	Dir        string
	Checkpoint string
	// OnMachine returns the real path of a mount's source.
	OnMachine func(path string) string
	// Changed is called when a device has appeared, become free or changed its health. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Manager knows the device plugins of a node, and the pods that have their devices.
type Manager struct {
	cfg     Config
	started time.Time
	streams sync.WaitGroup // one for each connected plugin

	mu      sync.Mutex
	state   state            // guarded by mu
	file    *checkpoint.File // has state; guarded by mu
	stopped bool             // guarded by mu
}

// state is the content of the checkpoint. Manager.mu guards all that it points to.
type state struct {
	Resources map[corev1.ResourceName]*resource            `json:"resources"`
	Pods      map[types.UID]map[corev1.ResourceName]*grant `json:"pods"`
}

// resource is an extended resource for which a plugin has registered. Only its name is saved.
type resource struct {
	// plugins are connected, and the newest is last. A rolling update has two for a while.
	plugins []*plugin
	// lost is when the last plugin disconnected, and lostDevices is how many devices it had.
	lost        time.Time
	lostDevices int
	// turn is a lock that is held while devices are being allocated to a pod.
	turn chan struct{}
}

func newResource() *resource { return &resource{turn: make(chan struct{}, 1)} }

// current returns the newest plugin that has listed its devices, or nil.
func (r *resource) current() *plugin {
	for _, p := range slices.Backward(r.plugins) {
		if p.devices != nil {
			return p
		}
	}
	return nil
}

// devices returns the list of the current plugin, by ID.
func (r *resource) devices() map[string]listedDevice {
	if p := r.current(); p != nil {
		return p.devices
	}
	return nil
}

// grant is what one pod has of one resource. It has no containers while the pod waits.
type grant struct {
	// PreStart is true if the plugin wants a PreStartContainer call before each container starts.
	PreStart   bool                  `json:"preStart,omitempty"`
	Containers map[string]allocation `json:"containers,omitempty"`
	// fresh is true if this agent has called Allocate, so the edits are known to be from the current boot.
	fresh bool
}

// allocation is what one container has of one resource.
type allocation struct {
	IDs   []string `json:"ids"`
	Edits edits    `json:"edits"`
}

// Open reads the checkpoint.
func Open(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, started: time.Now(),
		state: state{map[corev1.ResourceName]*resource{}, map[types.UID]map[corev1.ResourceName]*grant{}}}
	var err error
	if m.file, err = checkpoint.Open(cfg.Checkpoint, &m.state); err != nil {
		return nil, err
	}
	for name := range m.state.Resources {
		m.state.Resources[name] = newResource()
	}
	return m, nil
}

// Run serves kubelet.sock until ctx is canceled, and then disconnects from all plugins. If the socket cannot be served, Run
// logs the error and still waits for ctx.
func (m *Manager) Run(ctx context.Context) {
	if err := m.serve(ctx); err != nil {
		m.cfg.Log.Error("device plugins cannot register until the agent restarts", "error", err)
	}
	<-ctx.Done()
	m.mu.Lock()
	m.stopped = true
	for _, r := range m.state.Resources {
		for _, p := range r.plugins {
			p.disconnect()
		}
	}
	m.mu.Unlock()
	m.streams.Wait()
}

// Holders returns the pods that have devices or wait for them.
func (m *Manager) Holders() []types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.state.Pods))
}

// Release frees the devices of a pod whose containers have ended. If the checkpoint cannot be saved for another reason than
// a full disk, the pod keeps its devices, so that memory and disk agree.
func (m *Manager) Release(uid types.UID) error {
	m.mu.Lock()
	grants := m.state.Pods[uid]
	if grants == nil {
		m.mu.Unlock()
		return nil
	}
	delete(m.state.Pods, uid)
	err := m.file.SaveRelease()
	if err != nil {
		m.state.Pods[uid] = grants
	}
	m.mu.Unlock()
	if err == nil {
		m.cfg.Changed()
	}
	return err
}
