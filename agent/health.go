package agent

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/agent/static"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/linux/slowness"
)

// health measures the node, evicts pods when a resource runs out, and terminates the pods before the machine shuts down.
type health struct {
	meter    *stats.Meter
	eviction *eviction.Manager
	shutdown *shutdown.Manager
	traffic  *traffic
	cpu      slowness.CPU
	slow     slowness.Condition
}

func newHealth(cfg *Config, cluster *cluster, desired *desired, manager *pods.Manager, drivers *drivers, images *image.Store,
	traffic *traffic, logs *logstore.Store) (*health, error) {
	meter := stats.New(stats.Config{
		Node: cfg.Name, Data: cfg.DataDir, Images: cfg.data("images"), Pods: desired.static.WithoutForeignMirrors,
		// Servers know static pods by their mirrors.
		Group:            func(pod *corev1.Pod) string { return oci.Group(cfg.CgroupRoot, static.Original(pod)) },
		Places:           func(pod *corev1.Pod) stats.Places { return stats.Places(manager.Places(static.Original(pod))) },
		Claims:           func(pod *corev1.Pod) []stats.Claim { return claimsOf(static.Original(pod), manager, drivers) },
		NetworkNamespace: func(pod *corev1.Pod) string { return manager.NetworkNamespace(static.Original(pod).UID) },
	}, cfg.Log)
	volumes := localVolumes{cfg: cfg, cluster: cluster}
	evictor, err := eviction.New(cfg.Eviction, eviction.Parts{
		Meter: meter, Pods: manager, List: desired.static.WithoutForeignMirrors,
		VolumeRecords: volumes, VolumeFiles: volumes, WarnOfClaim: volumes.warnOfClaim, HoldInodes: volumes.holdInodes,
		Changed: cluster.wake.nodeStatus.raise, Event: cluster.recordNode,
		DropLogs: logs.Clear,
		EmptyTrash: func(ctx context.Context, signal eviction.Signal, enough func() bool) {
			cluster.inventory.MakeRoom(ctx, dirOfSignal(cfg, signal), enough)
		},
		PruneImages: func(ctx context.Context) error {
			_, err := images.Prune(ctx)
			return err
		},
	}, cfg.Log)
	if err != nil {
		return nil, err
	}
	cluster.Admit = func(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) error {
		if err := evictor.AdmitVolume(ctx, claim, pv); err != nil {
			return err
		}
		return cluster.transfers.Admit(ctx, claim, pv)
	}
	shutdownManager := shutdown.New(cfg.Shutdown, shutdown.Parts{
		Pods: func() shutdown.Pods { return manager }, List: desired.Pods,
		Changed: cluster.wake.nodeStatus.raise, Event: cluster.recordNode,
	}, cfg.Log)
	return &health{meter: meter, eviction: evictor, shutdown: shutdownManager, traffic: traffic}, nil
}

// dirOfSignal returns a directory on the disk that a signal is about.
func dirOfSignal(cfg *Config, signal eviction.Signal) string {
	switch signal {
	case eviction.ImageFSAvailable, eviction.ImageFSInodesFree:
		return cfg.data("images")
	case eviction.LocalVolumeRequest:
		return cfg.data("volumes")
	}
	return cfg.DataDir
}

// claimsOf lists the pod's PersistentVolumeClaims, and says how to measure the usage of each.
func claimsOf(pod *corev1.Pod, manager *pods.Manager, drivers *drivers) (claims []stats.Claim) {
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		name, _ := volume.ClaimName(pod, v)
		if name == "" {
			continue
		}
		claim := stats.Claim{Volume: v.Name, Name: name, Dir: manager.VolumeDir(pod.UID, v.Name)}
		published := volume.CSIName(claim.Dir)
		claim.Whole = slices.Contains(drivers.sized.Uses(pod.UID), published)
		if published != "" && !claim.Whole {
			claim.Usage = func(ctx context.Context) (*nodestats.FS, error) { return drivers.csi.Usage(ctx, pod.UID, published) }
		}
		claims = append(claims, claim)
	}
	return claims
}

func (h *health) start(t *tasks) {
	t.start(h.meter.Run)
	t.start(h.cpu.Run)
	t.start(h.eviction.Run)
	t.start(h.shutdown.Run)
	t.start(h.shutdown.Follow)
}

// awaitShutdown waits until the pods have stopped, if the machine is shutting down. Otherwise it returns at once.
func (h *health) awaitShutdown(ctx context.Context) { client.AwaitAll(ctx, h.shutdown.Settled()) }

// admit returns why the node currently rejects the pod, or empty strings.
func (h *health) admit(pod *corev1.Pod) (reason, message string) {
	reason, message = h.shutdown.Admit(pod)
	if reason != "" {
		return reason, message
	}
	reason, message = h.eviction.Admit(pod)
	if reason != "" {
		return reason, message
	}
	return h.traffic.proxy.Admit(pod)
}

// status returns the conditions that the Node reports.
func (h *health) status() node.Health {
	paths := h.traffic.network.PathProblems()
	return node.Health{
		Unreachable: paths.Unreachable,
		Fault:       paths.Fault,
		Unencrypted: paths.Unencrypted,
		Pressures:   h.eviction.Conditions(),
		NotReady:    h.shutdown.NotReady(),
		Slow:        h.slow.Message(h.cpu.Delays()),
		Rules:       h.traffic.rulesFailure(),
	}
}
