package diagnosis

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/protection"
)

// Backups returns the cluster's settings for backups of volumes, which it parses on first use. It does not check the caller's
// permissions.
func (x *Examiner) Backups() protection.Cluster {
	if x.backups == nil {
		x.backups = new(protection.Read(x.View))
	}
	return *x.backups
}

func (v visit) protectionOf(c *corev1.PersistentVolumeClaim) volumebackup.Protection {
	return v.Backups().VisibleTo(v.May).Judge(c, v.Now)
}

// claimBackups examines the backups of a claim, or the restore into it. A survey of the cluster skips this, because package
// overview reports all claims with the same cause together.
func (v visit) claimBackups(c *corev1.PersistentVolumeClaim) {
	if v.surveysCluster() {
		return
	}
	p := v.protectionOf(c)
	switch p.State {
	case "":
		return
	case volumebackup.Restoring:
		v.restore(c)
		return
	case volumebackup.Excluded:
		v.note("it is not backed up, because %s", p.Reason)
	case volumebackup.Waiting:
		v.note("it is not protected yet: %s", p.Reason)
	}
	v.checked("the volume's backups")
	for _, concern := range protection.Concerns(p) {
		v.warn(holtapi.Joined(concern.Summary, concern.Reason), "fix the cause, and then check the PVC's backups",
			holtapi.InNamespace("holt volume backups", c.Namespace))
	}
	switch {
	case p.LastGood.IsZero():
	case p.Verified.IsZero():
		v.note("its last good backup was taken %s, and has not been verified yet", v.ago(p.LastGood))
	default:
		v.note("its last good backup was taken %s, and its backups were last verified %s", v.ago(p.LastGood), v.ago(p.Verified))
	}
}

// volumeBackups examines the backups of a bound volume, which are recorded on its claim.
func (v visit) volumeBackups(pv *corev1.PersistentVolume) {
	ref := pv.Spec.ClaimRef
	if v.Survey || ref == nil || !v.Backups().Enabled {
		return
	}
	next := v.at(claims, ref.Namespace, ref.Name)
	if c, _ := read[*corev1.PersistentVolumeClaim](next); c != nil && c.Spec.VolumeName == pv.Name {
		next.claimBackups(c)
	}
}

func (v visit) ago(t time.Time) string { return duration.HumanDuration(max(0, v.Now.Sub(t))) + " ago" }

// restore reports a claim that is being filled from a backup. That is never an error, because the leader keeps trying.
func (v visit) restore(c *corev1.PersistentVolumeClaim) {
	p := v.protectionOf(c)
	cause := "is being restored from a backup"
	if progress := holtapi.RestoreProgress(p.RestoredBytes, p.TotalBytes); progress != "" {
		cause += " (" + progress + ")"
	}
	f := holtapi.Finding{Severity: holtapi.SeverityWarning, OfRestore: true}
	if p.RestoreFailing() {
		f.Cause = cause + ", but the restore is failing: " + p.Reason
		f.Next = "fix the cause, and the restore continues by itself"
	} else {
		f.Cause = holtapi.Joined(cause, p.Reason)
		f.Next = "wait: pods can use the PVC as soon as its data is complete"
		f.ResolvesItself = true
	}
	v.addFinding(f)
}

// restoreOfUnscheduled examines a claim that is being restored, for a pod without a node. Unless the restore waits for nodes,
// it does not keep the pod from being scheduled, and a finding would hide the real cause.
func (v visit) restoreOfUnscheduled(c *corev1.PersistentVolumeClaim) {
	if c.Annotations[volumebackup.WaitForNodesAnnotation] != "" {
		v.restore(c)
		return
	}
	v.note("it will be restored from a backup before the pod starts")
}

// onlyRestores reports whether there are findings, and all of them are about restores.
func onlyRestores(findings []holtapi.Finding) bool {
	for _, f := range findings {
		if !f.OfRestore {
			return false
		}
	}
	return len(findings) > 0
}
