package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// maxListedVolumes bounds the names in one finding about a node.
	maxListedVolumes = 10
	listVolumes      = "holt volume list"
	nextFindData     = "look for its data with holt volume list, and attach that data with holt volume adopt"
)

// Disks returns the disk reports of all nodes. It parses them on first use.
func (x *Examiner) Disks() volumedata.Disks {
	if x.disks == nil {
		x.disks = new(volumeutil.Disks(x.View).In(protection.Surroundings(x.View, x.Now)))
	}
	return *x.disks
}

// UnusedData returns the data on all nodes that no record uses. It does not check the caller's permissions.
func (x *Examiner) UnusedData() []volumeutil.UnusedData {
	if x.unused == nil {
		all := slices.Collect(volumeutil.Unused(x.View, x.Disks()))
		ranking := x.rank(all)
		for i, data := range all {
			rank := ranking.Of(data.Found)
			all[i].Verdict.Reason, all[i].Verdict.Next = rank.Explain(data.Verdict.Reason, data.Verdict.Next)
		}
		x.unused = &all
		x.ranking = ranking
	}
	return *x.unused
}

// rank compares the unused data and the retained volumes of each claim.
func (x *Examiner) rank(unused []volumeutil.UnusedData) volumedata.Ranking {
	if len(unused) == 0 {
		return volumedata.Ranking{}
	}
	var found []volumedata.Found
	for _, data := range unused {
		found = append(found, data.Found)
	}
	var volumes []volumedata.Volume
	for pv := range volumeutil.All(x.View) {
		volumes = append(volumes, volumeutil.RecordsOf(x.View, pv))
	}
	return x.Disks().Rank(found, volumes)
}

// replaceIfTaken completes the command that adopts the data. If the volume has no claim, that command uses the one in the
// data's label, which may have received another volume since.
func (x *Examiner) replaceIfTaken(command string, data volumedata.Found) string {
	if volumeutil.RecordsNamed(x.View, data.Volume).Claim() != nil {
		return command
	}
	return volumedata.ReplaceIfTaken(command, data.Volume, volumeutil.Claim(x.View, data.Namespace, data.Claim))
}

// disksOfCaller hides the data of earlier namespaces unless the caller may list Nodes and PersistentVolumes, which show it anyway.
// The result is not cached, because the console examines an object for several callers.
func (v visit) disksOfCaller() volumedata.Disks {
	around := protection.Surroundings(v.View, v.Now)
	around.HidesEarlier = !v.may(nodes, "", "") || !v.may(volumeutil.Volumes, "", "")
	return v.Disks().In(around)
}

// health judges a volume, which must exist. A node's own problem may mention the volumes of other namespaces, so only a
// caller who may list Nodes gets its text.
func (v visit) health(volume volumedata.Volume) volumedata.Verdict {
	verdict := v.Disks().Health(volume)
	if verdict.Health == copies.Unavailable { // only then does the verdict mention other data
		verdict = v.disksOfCaller().Health(volume)
	}
	if verdict.Health == volumedata.Unknown && !verdict.ResolvesItself && !v.may(nodes, "", "") {
		verdict.Reason = "its node cannot check its disk"
	}
	if unused := v.Disks().Unused(volume); len(unused) > 0 {
		verdict.Command = v.replaceIfTaken(verdict.Command, unused[0])
	}
	return verdict
}

// reportHealth adds the finding for a volume that needs attention. Further down a chain, only an Unavailable volume is a
// finding, because nothing else keeps a pod from running.
func (v visit) reportHealth(verdict volumedata.Verdict) {
	cause := holtapi.Joined("the volume is "+string(verdict.Health), verdict.Reason)
	switch {
	case verdict.Health == copies.Unavailable:
		v.addVerdict(holtapi.SeverityError, cause, verdict.Verdict, verdict.Command)
	case verdict.Reason == "":
	case len(v.chain) == 0:
		v.addVerdict(holtapi.SeverityWarning, cause, verdict.Verdict, verdict.Command)
	default:
		v.note("%s. Next: %s", cause, verdict.Next)
	}
}

// localVolume examines a volume if it is a directory that Holt has provisioned. pv may be nil.
func (v visit) localVolume(pv *corev1.PersistentVolume) {
	if pv == nil || localvolume.NodeOf(pv) == "" {
		return
	}
	v.checked("the volume's node")
	volume := volumeutil.RecordsOf(v.View, pv)
	verdict := v.health(volume)
	v.otherCopies(volume, verdict)
	v.stoppedVolume(pv)

	// Surveys and the diagnoses of pods and workloads report a node that is not Ready by themselves.
	onlyNodeIsDown := verdict.Health == copies.Unavailable && !v.Disks().Lost(volume) && volume.LastUsedOn() == ""
	reportsNode := v.Survey || v.Live || len(v.chain) > 0
	if verdict.Health == copies.Healthy || onlyNodeIsDown && reportsNode {
		return
	}
	v.reportHealth(verdict)
}

// otherCopies reports unclaimed data with the name of a usable volume. A survey finds that data on its node instead.
func (v visit) otherCopies(volume volumedata.Volume, health volumedata.Verdict) {
	if v.Survey || health.Health == copies.Unavailable {
		return
	}
	for _, found := range v.Disks().Unused(volume) {
		verdict := v.Disks().Judge(volume, found)
		// The verdict's Reason quotes the data's label, which may belong to another namespace.
		cause := "node " + found.Node + " has another copy of the volume's data, which may be older or newer than the one in use"
		switch {
		case verdict.Health == volumedata.Trashed:
		case len(v.chain) == 0:
			v.warn(cause, verdict.Next, verdict.Command)
		default:
			v.note("%s", cause)
		}
	}
}

// withoutRecord reports a claim whose volume has no record, along with the nodes that still have data for that volume. If it
// knows of no such data, it uses the given next step.
//
// The author of a claim can name any volume. So the caller must be allowed to list Nodes, and the command takes its claim
// from the data's label, because it would otherwise hand the data to the claim's author.
func (v visit) withoutRecord(name, cause, next string) {
	volume := volumeutil.RecordsNamed(v.View, name)
	var found []volumedata.Found
	if !volume.Exists() && v.may(nodes, "", "") {
		found = v.Disks().Unused(volume)
	}
	if len(found) == 0 {
		v.fail(cause, next, "")
		return
	}
	command := v.replaceIfTaken(volumedata.AdoptCommand(volume, found), found[0])
	v.fail(cause+"; "+volumedata.DescribeHolders(found), "attach that data to its PVC again", command)
}

// held explains a claim that gets no new volume because its data may exist already.
func (v visit) held(c *corev1.PersistentVolumeClaim) {
	if hold := persistentvolume.HoldOf(v.View, c, v.Now); hold != nil {
		v.addFinding(holtapi.Finding{Severity: errorIf(!hold.ResolvesItself), Cause: hold.Cause, Next: hold.Next,
			Command: hold.Command, ResolvesItself: hold.ResolvesItself, OfRestore: hold.ResolvesItself && volumebackup.IsRestoring(c)})
	}
}

// diskReport examines what a node reports about its disk.
func (v visit) diskReport(n *corev1.Node) {
	report, reported := volumedata.ReportOf(n)
	if !reported {
		v.unchecked("the volumes on its disk, which its agent does not report")
		return
	}
	v.checked("the volumes on its disk")
	if podrules.NodeReady(n) && !report.Restored.IsZero() {
		v.wait("has not checked its disk for volumes since the restore", "wait a few seconds", "")
	}
	if report.Problem != "" {
		v.warn("cannot check its disk for volumes: "+report.Problem, nextRetry, "holt check   # on "+n.Name)
	}
	if len(report.Missing) > 0 && !v.Survey { // a survey examines the claims separately
		v.fail("is missing the files of "+describeVolumes(report.Missing),
			"if a disk is not mounted, mount it; otherwise list the volumes to see the next step for each", listVolumes)
	}
	if len(report.Data) > 0 {
		v.unusedOn(n.Name)
	}
	if report.Omitted > 0 {
		v.warn(fmt.Sprintf("has unused data of %d more volumes than its report can list", report.Omitted),
			"list all of it, and discard or erase what you no longer need, because a restore of the cluster sees only the report", listVolumes)
	}
}

// unusedOn adds one finding for all unclaimed data on a node, and a note for its trash.
func (v visit) unusedOn(node string) {
	var unclaimed, trashed []string
	var verdict volumedata.Verdict
	var recency volumedata.Recency
	var contested []volumeutil.UnusedData
	for _, data := range v.UnusedData() {
		rank := v.ranking.Of(data.Found)
		if data.Node == node && rank.Candidates > 0 {
			contested = append(contested, data)
		}
		switch {
		case data.Node != node:
		case data.Verdict.Health == volumedata.Trashed:
			trashed = append(trashed, data.Volume)
		default:
			unclaimed = append(unclaimed, data.Volume)
			verdict = data.Verdict
			recency = rank.Recency
		}
	}
	if len(trashed) > 0 {
		v.note("its trash holds %s", describeVolumes(trashed))
	}
	for _, data := range contested[:min(len(contested), maxListedVolumes)] {
		v.note("volume %s is %s", data.Volume, data.Verdict.Reason)
	}
	if len(unclaimed) == 0 {
		return
	}
	cause := "has unclaimed data of " + describeVolumes(unclaimed)
	if len(unclaimed) > 1 {
		v.advise(cause, "list the data, and attach what you need with holt volume adopt", listVolumes)
		return
	}
	// A survey shows commands without the advice on when to run them, so it must not suggest replacing data that may be in use.
	volume := volumeutil.RecordsNamed(v.View, unclaimed[0])
	if v.Survey && volume.Exists() && !v.Disks().Lost(volume) {
		verdict.Command = ""
	}
	if recency == volumedata.Older || recency == volumedata.Undecided {
		verdict.Next = "compare the candidates before you adopt one"
		verdict.Command = listVolumes
	}
	v.advise(holtapi.Joined(cause, verdict.Reason), verdict.Next, verdict.Command)
}

// describeVolumes returns a text such as "volume a" or "2 volumes: a, b". It lists at most maxListedVolumes names.
func describeVolumes(names []string) string {
	if len(names) == 1 {
		return "volume " + names[0]
	}
	listed := names[:min(len(names), maxListedVolumes)]
	text := fmt.Sprintf("%d volumes: %s", len(names), strings.Join(listed, ", "))
	if more := len(names) - len(listed); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
