package volumedata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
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
	verdict.Verdict = spec.HealthWithLastResort(d.Ready, d.giveUp(v))
	verdict.Reason = cmp.Or(d.describeAbsence(v.Name, &spec), verdict.Reason)
	unused := d.Unused(v)
	switch {
	case len(unused) > 0:
		verdict.Reason += "; " + DescribeHolders(unused)
		verdict.Command = AdoptCommand(v, unused)
		verdict.Promote = ""
		switch {
		case d.Lost(v):
			verdict.Next = d.warnOfFormerData(v) + "point the volume to that data"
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
		step, command := d.lastResort(v, nil)
		verdict.Next = "if a disk is not mounted or a node is off, bring it back; otherwise " + step
		verdict.Command = command
		verdict.ResolvesItself = false
	}
	return verdict
}

// HealthForPods is like Health, but a volume is also Unavailable while its pods are stopped because it was filling the disk.
// claim is the volume's claim, or nil.
func (d Disks) HealthForPods(v Volume, claim *corev1.PersistentVolumeClaim) Verdict {
	verdict := d.Health(v)
	if verdict.Health != copies.Healthy || claim == nil || v.Claim() == nil {
		return verdict
	}
	node := localvolume.NodeOf(v.PV)
	stop, isStopped := d.stops[onNode{node, v.Name}]
	if !isStopped || stop.IsResumedBy(claim) {
		return verdict
	}
	verdict.Health = copies.Unavailable
	verdict.Reason = "its pods are stopped, because it " + stop.Cause(node, v.PV)
	verdict.Next, verdict.Command = stop.Advice(v.PV)
	return verdict
}

// warnOfFormerData returns the beginning of a next step if the volume's claim has unclaimed data too, and otherwise "".
func (d Disks) warnOfFormerData(v Volume) string {
	for _, p := range d.placesOf(v, nil) {
		if p.Kind == Retained && !p.isExact {
			return fmt.Sprintf("the PVC has also used %s, which may be newer, so compare them in holt volume list; "+
				"if you need the data of this volume, ", p.Description)
		}
	}
	return ""
}

// giveUp describes the last resort for a volume that still waits for its nodes. Those Nodes have to be deleted first, because
// the volume does not count as lost until then. The commands are part of the text, so that no report shows them without it.
func (d Disks) giveUp(v Volume) string {
	var down []string
	for _, c := range v.Spec().Copies {
		if c.State != copies.Retired && d.Exists(c.Node) && !d.Ready(c.Node) {
			down = append(down, c.Node)
		}
	}
	step, command := d.lastResort(v, down)
	if command != "" {
		step += ": " + command
	}
	if len(down) == 0 {
		return step
	}
	machines := "the machine is"
	if len(down) > 1 {
		machines = "the machines are"
	}
	return fmt.Sprintf("make sure that %s off, run kubectl delete node %s, and then %s", machines, strings.Join(down, " "), step)
}

// lastResort says what to do with a volume whose data is gone for good, along with the nodes in without. The command may
// be empty.
func (d Disks) lastResort(v Volume, without []string) (step, command string) {
	ref := v.Claim()
	best, hasFallback := d.placesOf(v, without).Fallback()
	switch {
	case hasFallback && (!best.Rejected || best.Kind == Retained):
		return "fall back on " + best.Description + ": " + best.Step, best.Command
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
	return "restore its backup with holt volume restore --in-place, or fill the PVC from an archive", command
}

// HealthOfClaim returns the health of a claim whose volume has this health. No pod can use a claim with an unfinished import,
// whatever the state of its copies. claim may be nil. See volumebackup.HealthOfClaim for a claim that is being restored.
func HealthOfClaim(claim *corev1.PersistentVolumeClaim, health copies.Health) copies.Health {
	if ImportUnfinished(claim) {
		return copies.Unavailable
	}
	return health
}

// ImportUnfinished reports whether an import into the claim is running or has failed. claim may be nil.
// A restore from a backup sets the same annotation, so check volumebackup.IsRestoring before giving advice about imports.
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
