package volumedata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// Judge explains one entry of Unused.
func (d Disks) Judge(v Volume, f Found) Verdict {
	verdict := Verdict{Verdict: copies.Verdict{Health: Unclaimed}}
	owner := "an unknown PVC"
	switch {
	case f.Image != nil && f.Image.Snapshot:
		owner = "a volume snapshot"
	case f.Claim != "":
		owner = "PVC " + f.Namespace + "/" + f.Claim
	}
	discard := fmt.Sprintf("holt volume discard %s --node %s", f.Volume, f.Node)
	candidates := []Found{f}
	if f.IsReplica() { // replicas are adopted together, so that DRBD can tell which one is newer
		candidates = slices.DeleteFunc(d.Unused(v), func(other Found) bool { return !other.IsReplica() })
	}
	verdict.Command = AdoptCommand(v, candidates)

	beingDeleted := v.Record != nil && v.Record.DeletionTimestamp != nil || v.PV != nil && v.PV.DeletionTimestamp != nil && v.Claim() == nil
	if v.Exists() && !beingDeleted && d.Usable(v) {
		verdict.Command = adoptInto(v, f) + " --node " + f.Node + " --replace"
	}
	switch {
	case f.InTrash() && (!v.Exists() || beingDeleted || !d.Lost(v)):
		verdict.Health = Trashed
		verdict.Reason = fmt.Sprintf("deleted data of %s, kept until %s", owner, f.Expires.UTC().Format("2006-01-02 15:04 UTC"))
		verdict.Next = "bring it back if you still need it"
	case !v.Exists():
		verdict.Reason = "data of " + owner + " that no volume refers to"
		verdict.Next = "attach it to a PVC, or remove it with " + discard
	case d.Lost(v):
		verdict.Reason = "data of " + owner + ", whose volume points to another node"
		verdict.Next = d.warnOfFormerData(v) + "point the volume to this data"
	case !d.confirmed(v):
		verdict.Reason = "data of " + owner + ", which may be its only copy, because the volume's own node has not confirmed that it has one"
		verdict.Next = "point the volume to this data, unless the volume's own node still has the data that you need"
	default:
		verdict.Reason = "another copy of the data of " + owner
		if !f.Outdated {
			verdict.Reason += ", which may be older or newer than the one in use"
		}
		verdict.Next = "use this copy instead, or compare the two and, if you are sure that this one is outdated, remove it with " + discard
	}
	if v.Claim() == nil && !v.snapshot() {
		verdict.Next, verdict.Command = d.Offer(f, verdict.Next, verdict.Command)
	}
	history := f.History()
	if history != "" {
		verdict.Reason += "; " + history
	}
	if f.Incomplete {
		verdict.Reason += "; an import into it has not finished"
	}
	return verdict
}

// confirmed reports whether a Ready node has checked its disk and found a Current copy of the volume, which must exist.
func (d Disks) confirmed(v Volume) bool {
	return slices.ContainsFunc(d.Actual(v).Copies, func(c copies.Copy) bool {
		report, reported := d.Report(c.Node)
		checked := reported && report.Restored.IsZero() && report.Problem == ""
		return c.State == copies.Current && !c.Failed && d.Ready(c.Node) && checked
	})
}

// AdoptCommand returns the command that attaches the candidates, which must not be empty, to the volume's claim. If the
// volume has no claim, it uses the one in their label. The command leaves the choice among several candidates to the operator.
func AdoptCommand(v Volume, candidates []Found) string {
	command := adoptInto(v, candidates[0])
	if len(candidates) == 1 && !candidates[0].IsReplica() && candidates[0].Node != "" {
		command += " --node " + candidates[0].Node
	}
	return command
}

// ReplaceIfTaken adds --replace to a command that adopts the volume, if the claim in that command has another volume. The
// command may be empty, and claim is nil if it does not exist.
func ReplaceIfTaken(command, volume string, claim *corev1.PersistentVolumeClaim) string {
	const flag = " --replace"
	taken := claim != nil && claim.Spec.VolumeName != "" && claim.Spec.VolumeName != volume
	if !taken || command == "" {
		return command
	}
	return strings.TrimSuffix(command, flag) + flag
}

// adoptInto returns the command up to the flags that choose the data.
func adoptInto(v Volume, f Found) string {
	if v.snapshot() {
		return "holt volume adopt " + v.Name
	}
	namespace := cmp.Or(f.Namespace, "NAMESPACE")
	claim := cmp.Or(f.Claim, "CLAIM")
	if ref := v.Claim(); ref != nil && ValidName(ref.Namespace) && ValidName(ref.Name) {
		namespace = ref.Namespace
		claim = ref.Name
	}
	return fmt.Sprintf("holt volume adopt %s %s -n %s", v.Name, claim, namespace)
}
