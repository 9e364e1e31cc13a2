package volumedata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/transfer"
)

// The values of copies.Health that only a node's report can show.
const (
	// Unknown volumes have a record from a backup, and their node has not compared it with its disk yet.
	Unknown copies.Health = "Unknown"
	// Unclaimed data is not used by any record. It never expires.
	Unclaimed copies.Health = "Unclaimed"
	// Trashed data belonged to a deleted volume, and is erased when its time is up.
	Trashed copies.Health = "Trashed"
)

// Verdict is the health of a volume or of unused data, explained for people.
type Verdict struct {
	copies.Verdict
	// Command carries out the first step that Next describes. It is empty if no single command does. It erases nothing, and
	// it has a placeholder in capital letters for each argument that only the operator knows.
	Command string
}

// Health judges a volume by its records and by what the nodes report. The volume must exist.
func (d Disks) Health(v Volume) Verdict {
	if v.LastUsedOn() != "" {
		if verdict, ok := d.misplaced(v); ok {
			return verdict
		}
	}
	spec := d.Actual(v)
	verdict := Verdict{Verdict: spec.Health(d.Ready)}
	if verdict.Health != copies.Unavailable {
		return d.unverified(verdict, &spec)
	}
	verdict.Reason = cmp.Or(d.describeAbsence(v.Name, &spec), verdict.Reason)
	unused := d.Unused(v)
	switch {
	case len(unused) > 0:
		verdict.Reason += "; " + DescribeHolders(unused)
		verdict.Command = AdoptCommand(v, unused)
		verdict.Promote = ""
		switch {
		case d.Lost(v):
			verdict.Next = "point the volume to that data"
			verdict.ResolvesItself = false
		case spec.Mirror == nil && !d.Ready(v.singleNode()):
			verdict.Next = "if node " + v.singleNode() + " is gone or was renamed, point the volume to that data; " +
				"otherwise start that node, because its copy may be newer"
		default:
			verdict.Next += "; if that data is the one you need, point the volume to it instead"
		}
	case d.Lost(v) && d.awaitsReports():
		verdict.Reason += "; some nodes have not checked their disks since the restore"
		verdict.Next = "wait a few seconds, because one of those nodes may have the data"
		verdict.ResolvesItself = true
	case d.Lost(v):
		verdict.Reason += "; no node reports any data for it"
		step, command := d.lastResort(v)
		if former := d.formerData(v); len(former) > 0 {
			verdict.Reason += ", but its PVC has also used volume " + former[0].Volume + ", which is on node " + former[0].Node
			step, command = adoptFormer(former)
		}
		verdict.Next = "if a disk is not mounted or a node is off, bring it back; otherwise " + step
		verdict.Command = command
		verdict.ResolvesItself = false
	}
	return verdict
}

// adoptFormer says how to give a claim the data that it has used under another volume's name. The command is empty if the
// operator has to choose among several volumes or copies.
func adoptFormer(former []Found) (step, command string) {
	first := former[0]
	isPair := len(former) == 2 && former[1].Volume == first.Volume && first.IsReplica() && former[1].IsReplica()
	if len(former) > 1 && !isPair {
		return "choose among the PVC's Unclaimed data in holt volume list, and adopt it with --replace", ""
	}
	return "stop the PVC's pods, and adopt that volume", AdoptCommand(Volume{Name: first.Volume}, former) + " --replace"
}

// lastResort says what to do with a volume whose data is gone for good. The command may be empty.
func (d Disks) lastResort(v Volume) (step, command string) {
	ref := v.Claim()
	switch {
	case v.snapshot():
		return "delete its VolumeSnapshot, and take a new one", ""
	case ref == nil:
		return "remove the volume with holt volume discard " + v.Name, ""
	case LabelOf(v.PV).Ephemeral: // an import needs the pod to stop, and the PVC is deleted along with the pod
		return "delete the pod that owns this ephemeral volume, because a new pod gets an empty one", ""
	}
	if ValidName(ref.Namespace) && ValidName(ref.Name) {
		command = fmt.Sprintf("holt volume import %s FILE -n %s", ref.Name, ref.Namespace)
		if slices.ContainsFunc(v.Spec().Copies, func(c copies.Copy) bool { return !d.Ready(c.Node) }) {
			command += " --node NODE" // the new volume cannot take the place of the old one
		}
	}
	return "fill the PVC from an archive", command
}

// HealthOfClaim returns the health of a claim whose volume has this health. No pod can use a claim with an unfinished import,
// whatever the state of its copies. claim may be nil.
func HealthOfClaim(claim *corev1.PersistentVolumeClaim, health copies.Health) copies.Health {
	if ImportUnfinished(claim) {
		return copies.Unavailable
	}
	return health
}

// ImportUnfinished reports whether an import into the claim is running or has failed. claim may be nil.
func ImportUnfinished(claim *corev1.PersistentVolumeClaim) bool {
	return claim != nil && claim.Annotations[transfer.IncompleteAnnotation] != ""
}

// describeAbsence says in plain words why the data is not where the records expect it. It returns "" if some copy has another
// kind of problem.
func (d Disks) describeAbsence(volume string, spec *copies.Spec) string {
	var reasons []string
	for _, c := range spec.Copies {
		switch {
		case c.State == copies.Retired:
		case !d.Exists(c.Node):
			reasons = append(reasons, "node "+c.Node+" is not in the cluster anymore")
		case d.Missing(c.Node, volume):
			reasons = append(reasons, "its files are missing on node "+c.Node)
		default:
			return ""
		}
	}
	return strings.Join(reasons, "; ")
}

// Usable reports whether a pod could use the volume as its records are. The volume must exist.
func (d Disks) Usable(v Volume) bool {
	spec := d.Actual(v)
	return v.LastUsedOn() == "" && spec.Health(d.Ready).Health != copies.Unavailable
}

// unverified replaces the verdict for a usable volume if one of its nodes cannot confirm that it has the data.
func (d Disks) unverified(verdict Verdict, spec *copies.Spec) Verdict {
	for _, c := range spec.Copies {
		report := d.reports[c.Node]
		switch {
		case c.State != copies.Current || !d.Ready(c.Node):
		case !report.Restored.IsZero():
			return Verdict{Verdict: copies.Verdict{Health: Unknown, ResolvesItself: true,
				Reason: "node " + c.Node + " has not checked its disk since the restore", Next: "wait a few seconds"}}
		case report.Problem != "":
			return Verdict{Verdict: copies.Verdict{Health: Unknown,
				Reason: "node " + c.Node + " cannot check its disk: " + report.Problem, Next: "check the disk of node " + c.Node}}
		}
	}
	return verdict
}

// awaitsReports reports whether a Ready node has yet to replace the report that a restore has outdated.
func (d Disks) awaitsReports() bool {
	for node, report := range d.reports {
		if d.Ready(node) && !report.Restored.IsZero() {
			return true
		}
	}
	return false
}

// DescribeHolders says which nodes have the data, which must not be empty.
func DescribeHolders(unused []Found) string {
	var nodes []string
	for _, f := range unused {
		nodes = append(nodes, f.Node)
	}
	if len(nodes) == 1 {
		return "node " + nodes[0] + " has data for this volume"
	}
	return "nodes " + strings.Join(nodes, " and ") + " have data for this volume"
}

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
		verdict.Next = "point the volume to this data"
	default:
		verdict.Reason = "another copy of the data of " + owner + ", which may be older or newer than the one in use"
		verdict.Next = "use this copy instead, or remove it with " + discard
	}
	if f.Incomplete {
		verdict.Reason += "; an import into it has not finished"
	}
	return verdict
}

// AdoptCommand returns the command that attaches the candidates, which must not be empty, to the volume's claim. If the
// volume has no claim, it uses the one in their label. The command leaves the choice among several candidates to the operator.
func AdoptCommand(v Volume, candidates []Found) string {
	command := adoptInto(v, candidates[0])
	if len(candidates) == 1 && !candidates[0].IsReplica() {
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
