package devices

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"path/filepath"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/devices/deviceplugin"
	"github.com/holt-project/holt/agent/devices/dra"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// Config describes the node.
type Config struct {
	Node    string
	DataDir string
	Paths   nodepaths.Paths
	API     dra.API
	// Pods returns the node's pods, and false while they are not known yet.
	Pods func() ([]*corev1.Pod, bool)
	// Changed is called when the Node or a pod with devices may need an update. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Manager implements pods.Devices.
type Manager struct {
	// Plugins and Claims are the handlers for the types DevicePlugin and DRAPlugin.
	Plugins *deviceplugin.Manager
	Claims  *dra.Manager
	cfg     Config
}

// Open reads the checkpoints, which record the devices that the previous agent gave to pods.
func Open(cfg Config) (*Manager, error) {
	plugins, pluginsErr := deviceplugin.Open(deviceplugin.Config{
		Dir:        cfg.Paths.DevicePlugins(),
		Checkpoint: filepath.Join(cfg.DataDir, "device-plugins.json"),
		OnMachine:  cfg.Paths.OnMachine,
		Changed:    cfg.Changed,
		Log:        cfg.Log,
	})
	claims, claimsErr := dra.Open(dra.Config{
		Node:       cfg.Node,
		Checkpoint: filepath.Join(cfg.DataDir, "resource-claims.json"),
		API:        cfg.API,
		Changed:    cfg.Changed,
		Log:        cfg.Log,
	})
	// Both calls only read a checkpoint. If both files are damaged, one error reports them together.
	if err := errors.Join(pluginsErr, claimsErr); err != nil {
		return nil, err
	}
	return &Manager{Plugins: plugins, Claims: claims, cfg: cfg}, nil
}

// Run serves both sockets, and follows the plugins and drivers, until ctx is canceled.
func (m *Manager) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { m.Plugins.Run(ctx) })
	group.Go(func() { m.Claims.Run(ctx) })
	if err := m.servePodResources(ctx); err != nil {
		m.cfg.Log.Error("the PodResources API is unavailable until the agent restarts", "error", err)
	}
}

// Holders returns the pods that need Release.
func (m *Manager) Holders() []types.UID { return append(m.Plugins.Holders(), m.Claims.Holders()...) }

// Prepare implements pods.Devices.
func (m *Manager) Prepare(ctx context.Context, pod *corev1.Pod) *pods.DeviceError {
	if err := m.Plugins.Allocate(ctx, pod); err != nil {
		return &pods.DeviceError{Reason: "FailedAllocateDevices", Message: "Failed to allocate devices: " + err.Error(),
			Problem: problem.Of(err)}
	}
	if err := m.Claims.Prepare(ctx, pod); err != nil {
		return &pods.DeviceError{Reason: "FailedPrepareDynamicResources", Message: "Failed to prepare dynamic resources: " + err.Error(),
			Problem: problem.Of(err)}
	}
	return nil
}

// BeforeStart implements pods.Devices.
func (m *Manager) BeforeStart(ctx context.Context, pod *corev1.Pod, c *corev1.Container) (oci.Devices, error) {
	devices, err := m.Plugins.BeforeStart(ctx, pod.UID, c.Name)
	if err != nil {
		return oci.Devices{}, err
	}
	for _, use := range m.Claims.Of(pod, c) {
		for _, d := range use.Devices {
			devices.CDI = append(devices.CDI, d.CDI...)
		}
	}
	devices.Paths = m.cfg.Paths
	return devices, nil
}

// Release implements pods.Devices. It frees the devices of plugins first, so a DRA driver that fails does not hold them
// back. If that first step fails, the drivers are not called.
func (m *Manager) Release(ctx context.Context, uid types.UID) *pods.DeviceError {
	if err := m.Plugins.Release(uid); err != nil {
		return &pods.DeviceError{Reason: "FailedReleaseDevices", Message: "Failed to release devices: " + err.Error()}
	}
	if err := m.Claims.Unprepare(ctx, uid); err != nil {
		return &pods.DeviceError{Reason: "FailedUnprepareDynamicResources", Message: "Failed to unprepare dynamic resources: " + err.Error()}
	}
	return nil
}

// Health implements pods.Devices, with the kubelet's names of resources and devices.
func (m *Manager) Health(pod *corev1.Pod, c *corev1.Container) (statuses []corev1.ResourceStatus) {
	add := func(name corev1.ResourceName, health corev1.ResourceHealth) {
		if len(statuses) == 0 || statuses[len(statuses)-1].Name != name {
			statuses = append(statuses, corev1.ResourceStatus{Name: name})
		}
		list := &statuses[len(statuses)-1].Resources
		if !slices.ContainsFunc(*list, func(other corev1.ResourceHealth) bool { return other.ResourceID == health.ResourceID }) {
			*list = append(*list, health)
		}
	}
	for _, d := range m.Plugins.Of(pod.UID, c.Name) {
		add(d.Resource, corev1.ResourceHealth{ResourceID: corev1.ResourceID(d.ID), Health: d.Health})
	}
	for _, use := range m.Claims.Of(pod, c) {
		if use.Reference.Name == "" {
			continue
		}
		for _, d := range use.Devices {
			add(corev1.ResourceName("claim:"+path.Join(use.Reference.Name, use.Reference.Request)), claimHealth(d))
		}
	}
	return statuses
}

func claimHealth(d dra.UsedDevice) corev1.ResourceHealth {
	health := corev1.ResourceHealth{ResourceID: corev1.ResourceID(d.Driver + "/" + d.Pool + "/" + d.Name), Health: d.Health}
	if len(d.CDI) > 0 {
		health.ResourceID = corev1.ResourceID(d.CDI[0])
	}
	if d.Message != "" {
		health.Message = &d.Message
	}
	return health
}
