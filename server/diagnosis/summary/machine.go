package summary

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// MachineOf summarizes a node. defaultSeconds is the toleration that admission gives replicas.
func MachineOf(v fsm.View, n *corev1.Node, usage Usage, defaultSeconds int64, now time.Time) Machine {
	m := Machine{State: Ready, Node: true, Cordoned: n.Spec.Unschedulable, Version: overview.NodeVersion(n)}
	if i := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP }); i >= 0 {
		m.Address = plaintext.ShortLine(n.Status.Addresses[i].Address, maxWord)
	}
	if !podrules.NodeReady(n) {
		c := ptr.Deref(podrules.NodeReadyCondition(n), corev1.NodeCondition{LastTransitionTime: n.CreationTimestamp})
		m.State = NotReady
		m.Since = c.LastTransitionTime.UTC()
	}
	use := usage[n.Name]
	if fence.Lost(n) {
		m.State = Lost
		m.EvictAt, m.Stranded = nextEviction(v, n, defaultSeconds, now)
		use = NodeUsage{}
	}
	m.Level = m.State.Level()
	var load diagnosis.Load
	load.Add(v, n)
	amount := func(name corev1.ResourceName, used float64) Amount {
		requested, allocatable := load.Of(name)
		return Amount{used, requested, allocatable}.rounded()
	}
	m.CPU = amount(corev1.ResourceCPU, use.machine.CPU)
	m.Memory = amount(corev1.ResourceMemory, use.machine.Memory)
	m.Disk = use.disk
	m.Pods = int(amount(corev1.ResourcePods, 0).Requested)
	return m
}

// nextEviction returns when the next pod is due to be evicted from a lost node. The time may be in the past, because only
// the leader knows whether it holds evictions back. Replicas that cannot run elsewhere are only counted.
func nextEviction(v fsm.View, n *corev1.Node, defaultSeconds int64, now time.Time) (next time.Time, stranded int) {
	noHold := func() time.Time { return time.Time{} }
	for o := range v.ByIndex("pods", kinds.ByNode, n.Name) {
		pod := o.Value.(*corev1.Pod)
		switch {
		case podrules.HasEnded(pod):
		case failover.Replica(pod) && (!failover.Movable(v, pod) || volumeutil.CanLeave(v, pod) != nil):
			stranded++
		case podutil.Active(pod):
			at, _ := nodelifecycle.ToleratedUntil(v, pod, n, defaultSeconds, noHold, time.Time{}, now)
			next = apps.Earlier(next, at)
		}
	}
	return next.UTC(), stranded
}

// VolumeOf summarizes a claim. As in a diagnosis, a volume's node, health and use belong to its claim.
func VolumeOf(x *diagnosis.Examiner, c *corev1.PersistentVolumeClaim, usage Usage, may rights.May) Volume {
	v := x.View
	out := Volume{Phase: string(c.Status.Phase), Class: volumeutil.ClassName(c), Node: c.Annotations[selectednode.Annotation],
		Size: Amount{Requested: c.Spec.Resources.Requests.Storage().AsApproximateFloat64(), Limit: c.Status.Capacity.Storage().AsApproximateFloat64()}}
	if volume := recordsOf(v, c); volume.Exists() {
		out.Health = string(volumebackup.HealthOfClaim(c, x.Disks().HealthForPods(volume, c).Health))
		out.Node = mainNode(volume.Spec())
	}
	if verdict := x.Backups().VisibleTo(may).Judge(c, x.Now); verdict.State != "" {
		out.Backup = protection.Describe(c, verdict)
	}
	for o := range v.ByIndex("pods", kinds.ByClaim, c.Namespace+"/"+c.Name) {
		out.App = VisibleID(apps.Of(v, o), may)
		if pod := o.Value.(*corev1.Pod); podutil.Active(pod) {
			out.Node = cmp.Or(pod.Spec.NodeName, out.Node)
			break
		}
	}
	fs := usage[out.Node].Claims[nodestats.ClaimRef{Namespace: c.Namespace, Name: c.Name}]
	out.Size.Used = number(fs.UsedBytes)
	if fs.UsedBytes != nil && fs.AvailableBytes != nil {
		// A file system needs part of the volume for itself, so it is full before the claim's capacity is used.
		out.Size.Limit = min(out.Size.Limit, out.Size.Used+number(fs.AvailableBytes))
	}
	out.Size = out.Size.rounded()
	out.Node = plaintext.ShortLine(out.Node, maxWord)
	return out
}

// recordsOf returns the records of the volume that the claim is bound to. They do not exist for an unbound claim.
func recordsOf(v fsm.View, c *corev1.PersistentVolumeClaim) volumedata.Volume {
	pv := volumeutil.Volume(v, c.Spec.VolumeName)
	if pv == nil || !volumeutil.FullyBound(c) || !volumeutil.Reserves(pv, c) {
		return volumedata.Volume{}
	}
	return volumeutil.RecordsOf(v, pv)
}

// mainNode returns the primary of a replicated volume, or the node of the only Current copy.
func mainNode(spec copies.Spec) string {
	if spec.Mirror != nil {
		return spec.Mirror.Primary
	}
	for _, c := range spec.Copies {
		if c.State == copies.Current {
			return c.Node
		}
	}
	return ""
}

// UnusedDataOf summarizes unused data.
func UnusedDataOf(data volumeutil.UnusedData) *UnusedData {
	return &UnusedData{Volume: data.Volume, Node: data.Node, Bytes: data.Size(), Health: string(data.Verdict.Health),
		Cause: data.Verdict.Reason, Next: data.Verdict.Next, Command: data.Verdict.Command}
}
