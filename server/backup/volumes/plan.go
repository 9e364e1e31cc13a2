package volumes

import (
	"cmp"
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// clockStep is how far the clock may be corrected before a backup counts as dated in the future.
const clockStep = time.Minute

// damageRetries delays the backup after a second damaged repository in a row. Each new repository takes a full copy of the
// volume, so storage that damages everything would otherwise fill up within hours.
var damageRetries = backoff.Policy{First: 30 * time.Minute}

// target is a bound claim of a built-in class.
type target struct {
	claim *corev1.PersistentVolumeClaim
	pv    *corev1.PersistentVolume
	// node is the node that can open the volume. It is empty if no copy is up to date.
	node string
}

func claimsIn(v fsm.View, namespace string) iter.Seq[*corev1.PersistentVolumeClaim] {
	return func(yield func(*corev1.PersistentVolumeClaim) bool) {
		for o := range v.List(volumeutil.Claims, namespace) {
			if !yield(o.Value.(*corev1.PersistentVolumeClaim)) {
				return
			}
		}
	}
}

// volumeOf returns the volume of a claim, or nil. The author of a claim can name any volume, so the volume's claimRef decides.
func volumeOf(v fsm.View, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	pv := volumeutil.Volume(v, claim.Spec.VolumeName)
	if pv == nil || pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID {
		return nil
	}
	return pv
}

// targetOf is false unless the claim has a volume of a built-in class.
func targetOf(v fsm.View, claim *corev1.PersistentVolumeClaim) (target, bool) {
	pv := volumeOf(v, claim)
	if pv == nil || !volumeutil.IsBuiltIn(pv) || claim.Status.Phase != corev1.ClaimBound {
		return target{}, false
	}
	t := target{claim: claim, pv: pv, node: localvolume.NodeOf(pv)}
	if record := volumeutil.RecordOf(v, pv); record != nil {
		t.node = record.Spec.OpeningNode()
	}
	return t, true
}

// includedTarget is false unless the claim is to be backed up. The claim may be nil.
func includedTarget(v fsm.View, claim *corev1.PersistentVolumeClaim) (target, bool) {
	if claim == nil {
		return target{}, false
	}
	if state, _ := volumebackup.Exclusion(claim, volumeOf(v, claim)); state != "" {
		return target{}, false
	}
	return targetOf(v, claim)
}

// isSame reports whether two targets are the same claim with the same volume.
func (t target) isSame(other target) bool {
	return t.claim.UID == other.claim.UID && t.pv.Name == other.pv.Name
}

// forAgent identifies the volume in a job.
func (t target) forAgent() volumebackup.Volume {
	kind := transfer.Directory
	if t.pv.Spec.CSI != nil && t.pv.Spec.CSI.Driver == copies.Driver {
		kind = transfer.Image
	}
	return volumebackup.Volume{Name: t.pv.Name, Kind: kind, Namespace: t.claim.Namespace, Claim: t.claim.Name}
}

// dueAt returns when the target's next backup is due, if the last attempt has not failed. Where recovery points are taken, the next
// one comes before the interval is over.
func (t target) dueAt(contents *catalog.Contents, interval time.Duration, now time.Time) time.Time {
	entries := contents.Of(t.pv.Name)
	restored := volumebackup.LastRestore(t.claim)
	if len(entries) == 0 {
		created := t.pv.CreationTimestamp.Time
		// A restore under another name is often only looked at and deleted again, and its last backup would stay forever.
		origin, _ := contents.Find(restored.Backup, restored.Volume)
		replacesOrigin := restored.Backup != "" && origin.Volume.Claim == t.claim.Name
		if replacesOrigin || created.After(now.Add(clockStep)) {
			return time.Time{}
		}
		return created.Add(volumebackup.FirstDelay(interval))
	}
	last := entries[0]
	switch {
	case last.Volume.ClaimUID != t.claim.UID, last.Backup.Taken.After(now.Add(clockStep)):
		return time.Time{} // another claim has adopted the volume, or the clock was set back
	case restored.Supersedes(last.Backup.ID, last.Backup.Taken) && !restored.Finished.After(now):
		// The claim has gone back to an earlier backup. A tenant could write a time in the future, which no backup would reach.
		return time.Time{}
	case last.Damaged:
		delay := damageRetries.After(damagedInARow(entries) - 1)
		return last.Backup.Taken.Add(min(delay, interval))
	}
	return last.Backup.Taken.Add(interval)
}

// damagedInARow counts the damaged repositories that have been used since the last good backup.
func damagedInARow(newestFirst []catalog.Entry) int {
	repositories := map[string]bool{}
	for _, entry := range newestFirst {
		if !entry.Damaged {
			break
		}
		repositories[entry.Volume.Repository] = true
	}
	return len(repositories)
}

// group is a set of targets on one node that are captured at the same instant. It is sorted by claim.
type group []target

// groupOf returns the target together with all targets that share a pod with it, directly or through each other.
func groupOf(v fsm.View, contents *catalog.Contents, first target) group {
	members := group{first}
	seen := map[string]bool{first.claim.Name: true}
	for i := 0; i < len(members); i++ {
		for _, name := range relatedClaims(v, contents, members[i]) {
			if seen[name] {
				continue
			}
			seen[name] = true
			other, included := includedTarget(v, volumeutil.Claim(v, first.claim.Namespace, name))
			if included && other.node == first.node {
				members = append(members, other)
			}
		}
	}
	slices.SortFunc(members, func(a, b target) int { return cmp.Compare(a.claim.Name, b.claim.Name) })
	return members
}

// relatedClaims returns the claims of the pods that use the target. Without such a pod, it returns the claims of the last
// backup, because the data of a stopped pod still has to be restored from one instant.
func relatedClaims(v fsm.View, contents *catalog.Contents, t target) (names []string) {
	for o := range v.ByIndex("pods", kinds.ByClaim, t.claim.Namespace+"/"+t.claim.Name) {
		if pod := o.Value.(*corev1.Pod); pod.Spec.NodeName != "" && !podrules.HasEnded(pod) {
			names = append(names, podrules.VolumeClaims(pod)...)
		}
	}
	if len(names) > 0 {
		return names
	}
	last, _ := contents.LastGood(t.pv.Name)
	for _, volume := range last.Backup.Volumes {
		names = append(names, volume.Claim)
	}
	return names
}

func (g group) node() string { return g[0].node }

func (g group) volumes() []string {
	var names []string
	for _, t := range g {
		names = append(names, t.pv.Name)
	}
	return names
}
