package volumebackup

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/plaintext"
)

// State says how well a claim is protected.
type State string

// The states of a claim.
const (
	// Protected claims have a recent good backup whose keys are safe outside the cluster, and the last attempt succeeded.
	Protected State = "Protected"
	// Waiting claims have no good backup yet or its keys exist only on the servers, and no backup is overdue.
	Waiting State = "Waiting"
	// Failing claims failed their last attempt, but no backup is overdue yet.
	Failing State = "Failing"
	// Overdue claims have had no good backup for two intervals.
	Overdue State = "Overdue"
	// Unprotected claims cannot be backed up.
	Unprotected State = "Unprotected"
	// Excluded claims need no backup, because they have opted out, are ephemeral or have no volume.
	Excluded State = "Excluded"
	// Restoring claims are being filled from a backup.
	Restoring State = "Restoring"
)

// States lists all states, in the order in which summaries show them.
var States = []State{Protected, Waiting, Failing, Overdue, Unprotected, Excluded, Restoring}

// MaxText bounds each text that a verdict takes from a claim's status, in characters.
const MaxText = 800

const (
	// minGrace is the least time that a backup may be late before it is overdue.
	minGrace = 5 * time.Minute
	// maxClockSkew is how far a time in a status may lie in the future.
	maxClockSkew = time.Hour
)

// whyAdvice leaves out the claim's name, as all reasons here do, so that holt status can group the claims by their reason.
const whyAdvice = "run holt why on the PVC"

// Protection is the verdict on one claim.
type Protection struct {
	State State `json:"state"`
	// Reason explains the state, and includes the next step if there is one. It is empty for Protected, and for a restore that
	// is making progress.
	Reason string `json:"reason,omitempty"`
	Status
}

// RestoreFailing reports whether the claim is being restored, and the last attempt failed.
func (p Protection) RestoreFailing() bool { return p.State == Restoring && p.Problem != "" }

// Exclusion returns Excluded or Unprotected, along with the reason, if the leader does not try to back up the claim. It
// returns an empty State otherwise. pv is the claim's volume, or nil.
func Exclusion(claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) (State, string) {
	included, err := strconv.ParseBool(claim.Annotations[IncludeAnnotation])
	switch {
	case err == nil && !included:
		return Excluded, "the PVC has opted out with the annotation " + IncludeAnnotation
	case claim.Status.Phase == corev1.ClaimLost:
		return Unprotected, "the PVC has lost its volume; " + whyAdvice
	case pv == nil || claim.Status.Phase != corev1.ClaimBound:
		return Excluded, "the PVC has no volume yet"
	case pv.Annotations[volumedata.EphemeralAnnotation] != "":
		return Excluded, "the volume is ephemeral"
	case !isBuiltIn(pv):
		return Unprotected, fmt.Sprintf("Holt cannot back up %s; back it up with another tool, and then annotate the PVC with %s=false",
			describeSource(pv), IncludeAnnotation)
	case claim.Annotations[transfer.IncompleteAnnotation] != "":
		return Unprotected, "an import into the PVC has not finished; " + whyAdvice
	}
	return "", ""
}

func isBuiltIn(pv *corev1.PersistentVolume) bool {
	isDiskImage := pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver
	return isDiskImage || localvolume.NodeOf(pv) != ""
}

func describeSource(pv *corev1.PersistentVolume) string {
	switch {
	case pv.Spec.CSI != nil:
		return "a volume of the CSI driver " + pv.Spec.CSI.Driver
	case pv.Spec.NFS != nil:
		return "an NFS volume"
	case pv.Spec.HostPath != nil:
		return "a hostPath volume"
	}
	return "a volume that it has not created"
}

// Judge returns the verdict on a claim. It depends on the time, so it turns to Overdue even if the leader has stopped
// updating the claim. pv is the claim's volume, or nil.
//
// A tenant can write the claim's annotations, so Judge cleans the status. The texts of a verdict are single lines of bounded
// length, its sizes are not negative, and its times can be encoded.
func Judge(claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume, settings Settings, now time.Time) Protection {
	status := cleaned(StatusOf(claim), now)
	problem := cmp.Or(status.Problem, settings.Problem)
	if IsRestoring(claim) {
		// The cluster's problem comes last, because it may concern only new backups, as a full bucket does.
		return Protection{Restoring, cmp.Or(status.Problem, restoreObstacle(claim), settings.Problem), status}
	}
	if state, reason := Exclusion(claim, pv); state != "" {
		if state == Excluded {
			status.Warning = "" // nobody wants to be warned about the backups of this claim
		}
		return Protection{state, reason, status}
	}
	switch {
	case status.Unscheduled:
		status.Warning = ""
		return Protection{Excluded, "the namespace has turned scheduled backups off with the annotation " + IntervalAnnotation, status}
	case settings.Missing:
		return Protection{Unprotected, settings.Problem, status}
	case status.Unprotected:
		return Protection{Unprotected, status.Problem, status}
	case now.After(Deadline(status, pv, settings)):
		return Protection{Overdue, cmp.Or(problem, "no backup has finished in time; check that all servers have --backup-to, and see the leader's log"), status}
	case status.Problem != "":
		return Protection{Failing, status.Problem, status}
	case status.LastGood.IsZero() && status.Warning != "":
		return Protection{Waiting, cmp.Or(problem, "there is no intact backup, and a new one has not been taken yet"), status}
	case status.LastGood.IsZero():
		return Protection{Waiting, cmp.Or(problem, "the first backup has not been taken yet"), status}
	case settings.KeysProblem != "":
		return Protection{Waiting, settings.KeysProblem, status}
	}
	return Protection{Protected, "", status}
}

func cleaned(status Status, now time.Time) Status {
	status.Problem = plaintext.ShortLine(status.Problem, MaxText)
	status.Warning = plaintext.ShortLine(status.Warning, MaxText)
	status.LastGood = plausible(status.LastGood, now)
	status.Verified = plausible(status.Verified, now)
	status.Interval.Duration = min(max(status.Interval.Duration, 0), maxInterval)
	status.TotalBytes = max(status.TotalBytes, 0)
	status.RestoredBytes = min(max(status.RestoredBytes, 0), status.TotalBytes)
	return status
}

// plausible returns the zero time unless a backup could have been taken at t. It converts t to UTC, because Go decodes some
// offsets that it cannot encode.
func plausible(t, now time.Time) time.Time {
	if t.Unix() <= 0 || t.After(now.Add(maxClockSkew)) {
		return time.Time{}
	}
	return t.UTC()
}

// Deadline returns the time after which the volume's next backup is overdue.
func Deadline(status Status, pv *corev1.PersistentVolume, settings Settings) time.Time {
	interval := cmp.Or(status.Interval.Duration, settings.Interval.Duration)
	grace := max(interval, minGrace)
	if !status.LastGood.IsZero() {
		return status.LastGood.Add(interval + grace)
	}
	since := pv.CreationTimestamp.Time
	if settings.Since.After(since) {
		since = settings.Since
	}
	return since.Add(FirstDelay(interval) + grace)
}

// FirstDelay returns how old a volume is at its first backup. By then, its application has usually initialized it.
func FirstDelay(interval time.Duration) time.Duration { return min(interval, 10*time.Minute) }

// restoreObstacle says what a restore is waiting for. It is empty once the claim has a volume.
func restoreObstacle(claim *corev1.PersistentVolumeClaim) string {
	if nodes := claim.Annotations[WaitForNodesAnnotation]; nodes != "" {
		return fmt.Sprintf("the restore begins when %s nodes are Ready, so that the volumes are spread over them; "+
			"to begin now, run: kubectl annotate pvc --all -A %s-", plaintext.ShortLine(nodes, 10), WaitForNodesAnnotation)
	}
	if claim.Status.Phase != corev1.ClaimBound {
		return "the restore begins when a pod that uses the PVC has been scheduled"
	}
	return ""
}
