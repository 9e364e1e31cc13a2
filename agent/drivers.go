package agent

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/devices"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/replicated"
)

// drivers holds the components that talk to the node's drivers and plugins.
type drivers struct {
	devices *devices.Manager
	csi     *csi.Node
	sized   *sizedVolumes
	watcher plugins.Watcher
}

// newDrivers loads the devices and volumes that an earlier agent gave to pods. It opens no connections until start is
// called.
func newDrivers(cfg *Config, cluster *cluster, desired *desired, mirror replicated.Addresses) (*drivers, error) {
	devs, err := devices.Open(devices.Config{Node: cfg.Name, DataDir: cfg.DataDir, Paths: cfg.paths, API: cluster.api, Log: cfg.Log,
		Pods: func() ([]*corev1.Pod, bool) {
			known := isClosed(desired.synced)
			return desired.Pods(), known
		},
		Changed: raise(cluster.wake.devices, cluster.wake.nodeStatus),
	})
	if err != nil {
		return nil, err
	}
	// csi.Open cannot fail, because it logs and skips a record that it cannot read.
	volumes := csi.Open(csi.Config{Name: cfg.Name, Paths: cfg.paths, API: cluster.api, Cached: cluster.ownNode, Event: cluster.events.Record,
		Log: cfg.Log})
	images, err := newSizedVolumes(cfg, cluster, mirror)
	if err != nil {
		return nil, err
	}
	return &drivers{devices: devs, csi: volumes, sized: images, watcher: plugins.Watcher{
		Dir: cfg.paths.PluginRegistry(), OnMachine: cfg.paths.OnMachine, Log: cfg.Log,
		Handlers: map[string]plugins.Handler{"CSIPlugin": volumes, "DevicePlugin": devs.Plugins, "DRAPlugin": devs.Claims},
	}}, nil
}

func (d *drivers) start(t *tasks) {
	t.start(d.devices.Run)
	t.start(d.csi.Run)
	d.sized.start(t)
	t.start(d.watcher.Run)
}
