package persistentvolume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// HoldReason is the reason of the Event that reports a Hold.
	HoldReason = "ProvisioningBlocked"
	// reportTimeout is how long after a restore new volumes wait for the report of a Ready node.
	reportTimeout = 2 * time.Minute
)

// Hold explains why a claim gets no new volume: its data may exist already, and its pod must not start on an empty volume.
// A restore brings back claims that were Pending in the backup and have been filled since. After the loss of every
// machine, a claim is also held until enough nodes have joined.
type Hold struct {
	Cause, Next string
	// Command carries out the next step. It may be empty.
	Command string
	// ResolvesItself is set if the next step is to wait.
	ResolvesItself bool
}

// HoldOf returns the hold on an unbound claim of a built-in class, or nil if the claim may get a new volume.
func HoldOf(v fsm.View, c *corev1.PersistentVolumeClaim, now time.Time) *Hold {
	volume := volumedata.Volume{Name: volumeutil.VolumeName(c)}
	disks := volumedata.NewDisks(slices.Values(nodesThatMayHold(v, volume.Name)))
	if found := disks.Unused(volume); len(found) > 0 {
		// This stand-in puts the claim's own name into the command, whatever the data's label says.
		volume.PV = &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: volumeutil.Reference(c)}}
		return &Hold{
			Cause:   "no empty volume is created, because " + volumedata.DescribeHolders(found),
			Next:    "have a cluster administrator attach that data to the PVC",
			Command: volumedata.AdoptCommand(volume, found),
		}
	}
	if hold := holdForOtherVolume(v, c); hold != nil {
		return hold
	}
	if hold := holdForNamedNode(v, c, now); hold != nil {
		return hold
	}
	for _, node := range disks.Nodes() {
		if report, _ := disks.Report(node); disks.Ready(node) && justRestored(report, now) {
			return holdForReports()
		}
	}
	return holdForMoreNodes(c)
}

// holdForMoreNodes holds a claim of a restored cluster while nodes are still joining. The scheduler does that for most claims,
// but has no say if the class binds immediately.
func holdForMoreNodes(c *corev1.PersistentVolumeClaim) *Hold {
	if c.Annotations[volumebackup.WaitForNodesAnnotation] == "" {
		return nil
	}
	return &Hold{
		Cause: "no volume is created until more nodes have joined, so that the restored volumes are spread over them",
		Next: "join the cluster's other machines; to use only the present nodes, run: kubectl annotate pvc --all -A " +
			volumebackup.WaitForNodesAnnotation + "-",
		ResolvesItself: true,
	}
}

// nodesThatMayHold returns the nodes whose reports mention the volume or a restore. Searching the text spares parsing the
// reports of all other nodes for every claim.
func nodesThatMayHold(v fsm.View, volume string) (nodes []*corev1.Node) {
	for o := range v.List("nodes", "") {
		text := o.Value.GetAnnotations()[volumedata.ReportAnnotation]
		if strings.Contains(text, volume) || strings.Contains(text, `"restored"`) {
			nodes = append(nodes, o.Value.(*corev1.Node))
		}
	}
	return nodes
}

// holdForOtherVolume holds a claim that had a volume with another name before a restore, such as one that it had adopted.
func holdForOtherVolume(v fsm.View, c *corev1.PersistentVolumeClaim) *Hold {
	name := c.Annotations[volumedata.DataOnNodeAnnotation]
	if !volumedata.ValidName(name) {
		return nil
	}
	volume := formerVolume(v, c, volumeutil.Node(v, name))
	if volume == "" {
		return nil
	}
	return &Hold{
		Cause: "no empty volume is created, because this PVC used volume " + volume + " before a restore",
		Next: "have a cluster administrator attach that volume to the PVC, or remove the PVC's annotation " +
			volumedata.DataOnNodeAnnotation + " to get an empty one",
		Command: fmt.Sprintf("holt volume adopt %s %s -n %s", volume, c.Name, c.Namespace),
	}
}

// formerVolume returns the name of a retained volume, or of unused data on the node, that last belonged to a claim with the same
// name as c. It returns "" if there is none. node may be nil.
func formerVolume(v fsm.View, c *corev1.PersistentVolumeClaim, node *corev1.Node) string {
	if node != nil {
		report, _ := volumedata.ReportOf(node)
		for _, data := range report.Data {
			if data.Namespace == c.Namespace && data.Claim == c.Name && !data.InTrash() {
				return data.Volume
			}
		}
	}
	for o := range v.ByIndex(volumeutil.Volumes, kinds.ByClaim, c.Namespace+"/"+c.Name) {
		pv := o.Value.(*corev1.PersistentVolume)
		if volumeutil.IsBuiltIn(pv) && !volumeutil.Reserves(pv, c) && volumedata.LabelOf(pv).Retain {
			return pv.Name
		}
	}
	return ""
}

// holdForNamedNode holds a claim until the node in its volumedata.DataOnNodeAnnotation has reported its whole disk. The node
// may be missing from the backup, so a node that does not exist is waited for too.
func holdForNamedNode(v fsm.View, c *corev1.PersistentVolumeClaim, now time.Time) *Hold {
	name := c.Annotations[volumedata.DataOnNodeAnnotation]
	if !volumedata.ValidName(name) {
		return nil
	}
	if node := volumeutil.Node(v, name); node != nil {
		report, reported := volumedata.ReportOf(node)
		if podrules.NodeReady(node) && justRestored(report, now) {
			return holdForReports()
		}
		if reported && report.Restored.IsZero() && report.Problem == "" && report.Omitted == 0 {
			return nil
		}
	}
	return &Hold{
		Cause: "no empty volume is created, because node " + name + " had data for this PVC before a restore, " +
			"and has not reported its whole disk since",
		Next: fmt.Sprintf("start or upgrade node %s, and check its disk; if the data is gone for good and you want an empty volume, run: "+
			"kubectl annotate pvc/%s -n %s %s-", name, c.Name, c.Namespace, volumedata.DataOnNodeAnnotation),
	}
}

// holdForReports does not name a node, so that a claim gets one Event however many nodes are still to report.
func holdForReports() *Hold {
	return &Hold{
		Cause:          "no volume is created until the nodes have checked their disks after the restore",
		Next:           "wait for up to 2 minutes",
		ResolvesItself: true,
	}
}

// justRestored ignores a time far in the future, so that a wrong clock cannot stop all provisioning.
func justRestored(report volumedata.Report, now time.Time) bool {
	return !report.Restored.IsZero() && now.Sub(report.Restored).Abs() < reportTimeout
}

// held reports whether the claim must not get a new volume yet, and if so records an Event with the reason.
func (p provisioner) held(c *corev1.PersistentVolumeClaim) bool {
	hold := HoldOf(p.view, c, p.now)
	if hold == nil {
		return false
	}
	message := hold.Cause + ". Next: " + hold.Next
	if hold.Command != "" {
		message += ": " + hold.Command
	}
	p.events.recordOnClaim(c, corev1.EventTypeWarning, HoldReason, message)
	p.plan.At(p.now.Add(retryInterval)) // no watch covers reportTimeout, or a node that registers along with its report
	return true
}
