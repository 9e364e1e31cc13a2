package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler"
)

const (
	// A container or a volume is about to run out if this share of it is in use.
	shortMemoryPercent = 90
	fullVolumePercent  = 90
	nextFullVolume     = "raise the PVC's spec.resources.requests.storage, or delete files that you do not need"

	// sharedNodeGrace is how long all replicas may share a node without a warning, which lets a rollout or a drain finish.
	sharedNodeGrace = time.Minute
)

// MemoryIsShort reports whether a container is about to run out of memory. A limit of 0 means that it has none.
func MemoryIsShort(used, limit uint64) bool {
	return limit > 0 && float64(used) >= float64(limit)*shortMemoryPercent/100
}

// Fullness describes a volume that is about to run out of bytes or inodes. It returns "" for any other volume.
func Fullness(fs nodestats.FS) string {
	what := "bytes"
	most := percent(fs.UsedBytes, fs.AvailableBytes)
	if inodes := percent(fs.InodesUsed, fs.InodesFree); inodes > most {
		what = "inodes"
		most = inodes
	}
	if most < fullVolumePercent {
		return ""
	}
	return fmt.Sprintf("%d%% of the volume's %s are in use", most, what)
}

func percent(used, free *uint64) uint64 {
	if used == nil || free == nil {
		return 0
	}
	return 100 * *used / max(1, *used+*free)
}

// shortages warns about the containers and volumes of a pod that are about to run out.
func (v visit) shortages(pod *corev1.Pod) {
	usage := v.Observed.Usage(pod.Spec.NodeName)
	if usage.Time.IsZero() {
		return
	}
	for c, s := range containers(pod) {
		used := usage.Memory[observed.Container{Pod: pod.UID, Name: c.Name}]
		limit := c.Resources.Limits.Memory()
		isCurrent := s.State.Running != nil && s.State.Running.StartedAt.Time.Before(usage.Time)
		if isCurrent && MemoryIsShort(used, uint64(limit.Value())) {
			v.warn(fmt.Sprintf("container %s is using %d%% of its memory limit of %s", c.Name, 100*used/uint64(limit.Value()), limit),
				"raise the memory limit before the kernel kills the program, or make the program use less memory",
				holtapi.InNamespace("kubectl top pod "+pod.Name+" --containers", pod.Namespace))
		}
	}
	for _, name := range podrules.VolumeClaims(pod) {
		at := v.at(claims, pod.Namespace, name)
		cause := Fullness(usage.Claims[nodestats.ClaimRef{Namespace: pod.Namespace, Name: name}])
		claim := volumeutil.Claim(v.View, pod.Namespace, name)
		if cause == "" || claim == nil || !v.mayQuietly("get", at.key) {
			continue
		}
		// A disk image is also measured whenever its PVC is examined, which only a survey skips for the PVCs of a pod.
		pv := volumeutil.Volume(v.View, claim.Spec.VolumeName)
		isImage := pv != nil && volumeutil.IsDiskImage(pv)
		if !isImage || v.Survey {
			at.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Cause: cause, Next: nextFullVolume, Command: at.kubectl("edit"),
				Related: isImage, Suspect: true})
		}
	}
}

// sharedNode warns about a workload whose replicas all run on one node, although another node would take them.
func (v visit) sharedNode(app *fsm.Object, all []*corev1.Pod) {
	running := podmove.Replicas(all)
	if len(running) < 2 || app.Resource != deployments && app.Resource != statefulSets {
		return
	}
	node := running[0].Spec.NodeName
	for _, pod := range running {
		if pod.Spec.NodeName != node || !podutil.Available(pod, int32(sharedNodeGrace.Seconds()), v.Now) {
			return
		}
	}
	// A pod with a hostPath or a fixed node would find other data elsewhere, or would not move at all.
	usesHost := slices.ContainsFunc(running[0].Spec.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil })
	if usesHost || !v.hasSeveralNodes() || !v.mayExplain() || apps.Template(app.Value).Spec.NodeName != "" {
		return
	}
	unplaced := *running[0]
	unplaced.Spec.NodeName = ""
	fits := func(n holtapi.Verdict) bool { return n.Node != node && len(n.Refusals) == 0 }
	if !slices.ContainsFunc(scheduler.Explain(v.View, &unplaced).Nodes, fits) {
		return
	}
	f := holtapi.Finding{
		Severity: holtapi.SeverityWarning,
		Cause:    fmt.Sprintf("all %d replicas run on node %s, although other nodes would fit", len(running), node),
		Next:     "add topologySpreadConstraints to the pod template, so that the app survives the loss of that node",
		Advisory: true,
	}
	if d, ok := app.Value.(*appsv1.Deployment); ok && d.Spec.Strategy.Type != appsv1.RecreateDeploymentStrategyType && len(d.Spec.Template.Spec.Volumes) == 0 {
		f.Next = "restart the Deployment to spread its pods, or " + f.Next
		f.Command = v.change("rollout restart")
	}
	v.addFinding(f)
}

// unfencedPods names the StatefulSet pods that will not fail over, only because they are older than the cluster's second node.
func (v visit) unfencedPods(all []*corev1.Pod) {
	var names []string
	for _, pod := range all {
		if pod.Annotations[fence.UnfencedAnnotation] == fence.OnlyNode && podutil.Active(pod) && failover.IsReplaceable(v.View, pod) {
			names = append(names, pod.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	v.advise("Holt cannot replace "+strings.Join(names, ", ")+" if the node is lost, because pods that start on a cluster's only node are not fenced",
		"restart the StatefulSet when it suits you, so that its new pods can fail over", v.change("rollout restart"))
}

func (v visit) hasSeveralNodes() bool {
	count := 0
	for range v.View.List(nodes, "") {
		count++
		if count > 1 {
			return true
		}
	}
	return false
}

// blockedDrain warns about a pod on a cordoned node whose PodDisruptionBudget will never allow its eviction.
func (v visit) blockedDrain(all []*corev1.Pod) {
	for _, pod := range all {
		node := volumeutil.Node(v.View, pod.Spec.NodeName)
		if node == nil || !node.Spec.Unschedulable || !podutil.Active(pod) || v.key.Resource == daemonSets || failover.DrainsWithStandIn(v.View, pod) {
			continue
		}
		for _, o := range pdb.Of(v.View, pod) {
			s := o.Value.(*policyv1.PodDisruptionBudget).Status
			allowsNone := s.ExpectedPods > 0 && s.DesiredHealthy >= s.ExpectedPods
			if allowsNone && v.mayQuietly("get", o.Key) {
				at := v.at(o.Resource, o.Namespace, o.Name)
				at.warn("allows no pod to be evicted, so the cordoned node "+node.Name+" cannot be drained",
					"add a replica, or let the budget allow one unavailable pod", at.kubectl("edit"))
				return
			}
		}
	}
}
