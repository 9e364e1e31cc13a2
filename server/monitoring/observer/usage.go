package observer

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// measure records the containers and volumes of a node that are nearly full. It asks only for what the node's pods need,
// because measuring disks makes the agent walk the directories of local volumes.
func (r *round) measure(ctx context.Context, node *corev1.Node) error {
	view := r.Store.View()
	limits := map[observed.Container]uint64{}
	detail := collector.CPUAndMemory
	for o := range view.ByIndex(pods, kinds.ByNode, node.Name) {
		pod := o.Value.(*corev1.Pod)
		for c := range podrules.ContainersAndSidecars(&pod.Spec) {
			if limit := c.Resources.Limits.Memory(); limit.Sign() > 0 {
				limits[observed.Container{Pod: pod.UID, Name: c.Name}] = uint64(limit.Value())
			}
		}
		if hasOwnFileSystem(view, pod) {
			detail = collector.WithDisks
		}
	}
	if len(limits) == 0 && detail != collector.WithDisks {
		r.Record.SetUsage(node.Name, observed.Usage{})
		return nil
	}
	summary, err := r.Collector.Summary(ctx, node, detail)
	if err != nil {
		return err
	}
	r.Record.SetUsage(node.Name, nearlyFull(summary, limits))
	return nil
}

// hasOwnFileSystem reports whether the pod has a volume that can fill up by itself. A local volume shares the node's disk,
// which the node watches.
func hasOwnFileSystem(view fsm.View, pod *corev1.Pod) bool {
	return slices.ContainsFunc(podrules.VolumeClaims(pod), func(name string) bool {
		claim := volumeutil.Claim(view, pod.Namespace, name)
		if claim == nil {
			return false
		}
		pv := volumeutil.Volume(view, claim.Spec.VolumeName)
		return pv != nil && pv.Spec.Local == nil && pv.Spec.HostPath == nil
	})
}

func nearlyFull(summary *nodestats.Summary, limits map[observed.Container]uint64) observed.Usage {
	u := observed.Usage{Time: time.Now(), Memory: map[observed.Container]uint64{}, Claims: map[nodestats.ClaimRef]nodestats.FS{}}
	for _, pod := range summary.Pods {
		for _, c := range pod.Containers {
			id := observed.Container{Pod: pod.PodRef.UID, Name: c.Name}
			if c.Memory != nil && c.Memory.RSSBytes != nil && diagnosis.MemoryIsShort(*c.Memory.RSSBytes, limits[id]) {
				u.Memory[id] = *c.Memory.RSSBytes
			}
		}
	}
	for claim, fs := range summary.Claims() {
		if diagnosis.Fullness(fs) != "" {
			u.Claims[claim] = fs
		}
	}
	return u
}
