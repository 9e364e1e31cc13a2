package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// persistentVolume examines a volume without its claim.
func (v visit) persistentVolume(pv *corev1.PersistentVolume) {
	v.state("is %s", pv.Status.Phase)
	v.checked("the volume's phase")
	if pv.Status.Phase == corev1.VolumeFailed {
		v.fail(holtapi.Joined("cannot be reclaimed", pv.Status.Message),
			"fix the cause; if you no longer need the data, you can also remove it yourself and delete the volume", v.kubectl("describe"))
	}
	v.localVolume(pv)
	v.diskImage(pv)
	v.volumeBackups(pv)
}

// copying explains a claim whose disk image is being filled from a data source.
func (v visit) copying(c *corev1.PersistentVolumeClaim, message string) {
	if record := volumeutil.Record(v.View, volumeutil.VolumeName(c)); record != nil {
		if verdict := record.Spec.Health(volumeutil.NodesReady(v.View)); verdict.Health == copies.Unavailable {
			v.addVerdict(holtapi.SeverityWarning, holtapi.Joined(message, verdict.Reason), verdict, v.kubectl("describe"))
			return
		}
	}
	v.wait(message, "wait", v.kubectl("describe"))
}

// addVerdict adds a finding with the next step of a volume's verdict.
func (v visit) addVerdict(s holtapi.Severity, cause string, verdict copies.Verdict, command string) {
	v.addFinding(holtapi.Finding{Severity: s, Cause: cause, Next: verdict.Next, Command: command, ResolvesItself: verdict.ResolvesItself})
}

// builtinVolumesOf examines the local, sized and replicated volumes of a pod that has a node. A survey examines the claims
// separately, so it does this only for a pod that has not started.
func (v visit) builtinVolumesOf(pod *corev1.Pod) {
	pending := pod.Status.Phase == corev1.PodPending
	if v.Survey && !pending {
		return
	}
	for next, c := range v.boundClaims(pod) {
		pv := volumeutil.Volume(v.View, c.Spec.VolumeName)
		next.localVolume(pv)
		record := next.diskImage(pv)
		if record == nil || !pending {
			continue
		}
		if m := record.Spec.Mirror; m != nil && m.InUse && m.Primary != pod.Spec.NodeName {
			next.warn("is in use on node "+m.Primary, nextOneNode, podsOn(m.Primary))
		} else if own := record.Spec.On(pod.Spec.NodeName); own != nil && own.Problem != "" {
			next.fail("node "+own.Node+" reports: "+own.Problem, nextRetry, "")
		}
	}
}

// diskImage examines the health and usage of a volume, which may be nil. It returns the volume's record, or nil.
func (v visit) diskImage(pv *corev1.PersistentVolume) *copies.VolumeCopies {
	if pv == nil || !volumeutil.IsDiskImage(pv) {
		return nil
	}
	v.checked("the volume's copies")
	volume := volumeutil.RecordsOf(v.View, pv)
	record := volume.Record
	if record == nil {
		v.withoutRecord(pv.Name, "the volume is "+string(copies.Unavailable)+": it has no VolumeCopies",
			nextFindData+"; if no node has it, fill the PVC with holt volume restore --in-place or holt volume import")
		return nil
	}
	if record.DeletionTimestamp != nil {
		v.deletedImages(&record.Spec)
		return record
	}
	verdict := v.health(volume)
	verdict.Command = cmp.Or(verdict.Command, promote(pv, verdict.Promote))
	v.reportHealth(verdict)
	v.otherCopies(volume, verdict)
	if verdict.Health != copies.Unavailable && verdict.Reason != "" && len(v.chain) == 0 {
		v.blockedRepair(pv)
	}
	image := holtapi.DiskImage{Health: verdict.Health, Bytes: record.Spec.Capacity, UsedBytes: v.fullness(pv, &record.Spec)}
	if ref := volume.Claim(); ref != nil {
		image.Health = volumebackup.HealthOfClaim(volumeutil.Claim(v.View, ref.Namespace, ref.Name), image.Health)
	}
	text := fmt.Sprintf("%s, %s", image.Health, holtapi.FormatSize(image.Bytes))
	if image.UsedBytes != nil {
		text += " (" + holtapi.FormatSize(*image.UsedBytes) + " used)"
	}
	if len(v.chain) == 0 {
		v.d.DiskImage = &image
		v.state("%s; %s", v.d.State, text)
	} else if verdict.Reason == "" {
		v.note("the volume is %s", text)
	}
	return record
}

// deletedImages reports the nodes that are holding up the deletion of a volume.
func (v visit) deletedImages(spec *copies.Spec) {
	for _, c := range spec.Copies {
		if !volumeutil.NodesReady(v.View)(c.Node) {
			v.warn("is being deleted, and is waiting for node "+c.Node, "start the node, or delete the node if its machine is gone", "")
		} else if c.Problem != "" {
			v.warn("is being deleted, and node "+c.Node+" reports: "+c.Problem, nextRetry, "")
		}
	}
}

// promote returns the command that shows what a promotion would lose. It changes nothing without --accept-loss.
func promote(pv *corev1.PersistentVolume, node string) string {
	if node == "" || pv.Status.Phase != corev1.VolumeBound || pv.Spec.ClaimRef == nil {
		return ""
	}
	return holtapi.InNamespace("holt volume promote "+pv.Spec.ClaimRef.Name+" --node "+node, pv.Spec.ClaimRef.Namespace)
}

// blockedRepair quotes the latest Event about the volume's copies if it is a warning, which explains why the leader cannot
// repair the volume.
func (v visit) blockedRepair(pv *corev1.PersistentVolume) {
	if ref := pv.Spec.ClaimRef; ref != nil && !v.Survey {
		if c := volumeutil.Claim(v.View, ref.Namespace, ref.Name); c != nil {
			e := v.lastEvent(c, "NoNodeForCopy", "EvictionBlocked", "CopyReplaced", "PodEvicted", "PrimaryChanged")
			if e != nil && e.Type == corev1.EventTypeWarning {
				v.note("the latest Event says: %s", e.Message)
			}
		}
	}
}

// fullness warns of a volume that is nearly full, and returns its used bytes if they are known.
func (v visit) fullness(pv *corev1.PersistentVolume, spec *copies.Spec) *uint64 {
	ref := pv.Spec.ClaimRef
	if ref == nil || spec.FSType == "" || v.Survey && len(v.chain) > 0 {
		return nil
	}
	for _, c := range spec.Copies {
		secondary := spec.Mirror != nil && spec.Mirror.Primary != c.Node
		if !spec.Serves(c.Node) || secondary {
			continue
		}
		fs := v.mountedOn(c.Node)[nodestats.ClaimRef{Namespace: ref.Namespace, Name: ref.Name}]
		if cause := Fullness(fs); cause != "" {
			v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Cause: cause, Next: nextFullVolume, Suspect: true,
				Command: holtapi.InNamespace("kubectl edit pvc/"+ref.Name, ref.Namespace)})
		}
		return fs.UsedBytes
	}
	return nil
}

// mountedOn returns the file systems of a node's mounted claims. A survey asks all nodes with disk images in parallel.
func (v visit) mountedOn(node string) map[nodestats.ClaimRef]nodestats.FS {
	if _, asked := v.mounted[node]; asked || v.Mounted == nil {
		return v.mounted[node]
	}
	names := []string{node}
	if v.Survey {
		for o := range v.View.List(nodes, "") {
			for range v.View.ByIndex(copies.Store, kinds.ByCopy, o.Name) {
				names = append(names, o.Name)
				break
			}
		}
	}
	var ready []*corev1.Node
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if n := volumeutil.Node(v.View, name); n != nil && podrules.NodeReady(n) && v.mounted[name] == nil {
			ready = append(ready, n)
		}
	}
	if v.mounted == nil {
		v.mounted = map[string]map[nodestats.ClaimRef]nodestats.FS{}
	}
	answers := v.Mounted(v.ctx, ready)
	for _, name := range names {
		if v.mounted[name] == nil {
			v.mounted[name] = answers[name]
		}
	}
	return v.mounted[node]
}
