package volumebackup

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
)

// State says how well a claim is protected.
type State string

// The states of a claim.
const (
	// Protected claims have a recent good backup, and the last attempt succeeded.
	Protected State = "Protected"
	// Waiting claims have no backup yet, and none is overdue.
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

// minGrace is the least time that a backup may be late before it is overdue.
const minGrace = 5 * time.Minute

// Protection is the verdict on one claim.
type Protection struct {
	State State `json:"state"`
	// Reason explains the state, and includes the next step if there is one. It is empty for Protected, and for a restore that
	// is making progress.
	Reason string `json:"reason,omitempty"`
	Status
}

// Exclusion returns Excluded or Unprotected, along with the reason, if the leader does not try to back up the claim. It
// returns an empty State otherwise. pv is the claim's volume, or nil.
func Exclusion(claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) (State, string) {
	included, err := strconv.ParseBool(claim.Annotations[IncludeAnnotation])
	switch {
	case err == nil && !included:
		return Excluded, "the PVC has opted out with the annotation " + IncludeAnnotation
	case claim.Status.Phase == corev1.ClaimLost:
		return Unprotected, "the PVC has lost its volume; " + whyAdvice(claim)
	case pv == nil || claim.Status.Phase != corev1.ClaimBound:
		return Excluded, "the PVC has no volume yet"
	case pv.Annotations[volumedata.EphemeralAnnotation] != "":
		return Excluded, "the volume is ephemeral"
	case !isBuiltIn(pv):
		return Unprotected, fmt.Sprintf("Holt cannot back up %s; back it up with another tool, and then run: kubectl annotate pvc %s -n %s %s=false",
			describeSource(pv), claim.Name, claim.Namespace, IncludeAnnotation)
	case claim.Annotations[transfer.IncompleteAnnotation] != "":
		return Unprotected, "an import into the PVC has not finished; " + whyAdvice(claim)
	}
	return "", ""
}

func whyAdvice(claim *corev1.PersistentVolumeClaim) string {
	return fmt.Sprintf("see holt why pvc/%s -n %s", claim.Name, claim.Namespace)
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
func Judge(claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume, settings Settings, now time.Time) Protection {
	status := StatusOf(claim)
	problem := cmp.Or(status.Problem, settings.Problem)
	if _, restoring := RestoreOf(claim); restoring {
		return Protection{Restoring, cmp.Or(problem, restoreObstacle(claim)), status}
	}
	if state, reason := Exclusion(claim, pv); state != "" {
		return Protection{state, reason, status}
	}
	switch {
	case status.Unprotected:
		return Protection{Unprotected, status.Problem, status}
	case now.After(Deadline(status, pv, settings)):
		return Protection{Overdue, cmp.Or(problem, "no backup has finished in time; check that all servers have --backup-to, and see the leader's log"), status}
	case status.Problem != "":
		return Protection{Failing, status.Problem, status}
	case status.LastGood.IsZero():
		return Protection{Waiting, cmp.Or(problem, "the first backup has not been taken yet"), status}
	}
	return Protection{Protected, "", status}
}

// Deadline returns the time after which the volume's next backup is overdue.
func Deadline(status Status, pv *corev1.PersistentVolume, settings Settings) time.Time {
	interval := settings.Interval.Duration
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
		return fmt.Sprintf("the restore begins when %.10s nodes are Ready, so that the volumes are spread over them; "+
			"to begin now, run: kubectl annotate pvc --all -A %s-", nodes, WaitForNodesAnnotation)
	}
	if claim.Status.Phase != corev1.ClaimBound {
		return "the restore begins when a pod that uses the PVC has been scheduled"
	}
	return ""
}
