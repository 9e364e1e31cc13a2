package protection

import (
	"iter"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// hiddenProblem replaces the cluster's problem for a user who may not read the settings.
const hiddenProblem = "the cluster's backups have a problem; ask an administrator to run holt status"

var settingsKey = fsm.Key{Resource: "configmaps", Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}

// Cluster judges the claims of one view.
type Cluster struct {
	// Enabled says that the cluster backs up its volumes. Settings is zero otherwise.
	Enabled  bool
	Settings volumebackup.Settings

	view fsm.View
}

// Read returns the cluster's settings for backups of volumes.
func Read(v fsm.View) Cluster {
	o, exists := v.Get(settingsKey)
	if !exists {
		return Cluster{view: v}
	}
	settings := volumebackup.SettingsOf(o.Value.(*corev1.ConfigMap))
	settings.Location = plaintext.ShortLine(settings.Location, holtapi.MaxDiagnosisText)
	settings.Problem = plaintext.ShortLine(settings.Problem, volumebackup.MaxText)
	settings.PointProblem = plaintext.ShortLine(settings.PointProblem, volumebackup.MaxText)
	settings.KeysProblem = keyring.BackupProblem(v)
	return Cluster{Enabled: true, Settings: settings, view: v}
}

// VisibleTo hides the text of the cluster's problem unless the user may read it. A nil may allows everything.
func (c Cluster) VisibleTo(may func(verb string, key fsm.Key) bool) Cluster {
	if c.Settings.Problem != "" && may != nil && !may("get", settingsKey) {
		c.Settings.Problem = hiddenProblem
	}
	if c.Settings.PointProblem != "" && may != nil && !may("get", settingsKey) {
		c.Settings.PointProblem = "" // it is about another namespace
	}
	return c
}

// Judge returns the verdict on a claim. Its State is empty if the cluster has no backups and the claim is not being restored.
func (c Cluster) Judge(claim *corev1.PersistentVolumeClaim, now time.Time) volumebackup.Protection {
	if !c.Enabled && !volumebackup.IsRestoring(claim) {
		return volumebackup.Protection{}
	}
	return volumebackup.Judge(claim, volumeutil.Volume(c.view, claim.Spec.VolumeName), c.Settings, now)
}

// All yields the claims that have a verdict, except for those that are being deleted.
func (c Cluster) All(now time.Time) iter.Seq2[*corev1.PersistentVolumeClaim, volumebackup.Protection] {
	return func(yield func(*corev1.PersistentVolumeClaim, volumebackup.Protection) bool) {
		for o := range c.view.List(volumeutil.Claims, "") {
			claim := o.Value.(*corev1.PersistentVolumeClaim)
			if claim.DeletionTimestamp != nil {
				continue
			}
			verdict := c.Judge(claim, now)
			if verdict.State != "" && !yield(claim, verdict) {
				return
			}
		}
	}
}

// Describe converts a verdict for holt status and the console.
func Describe(claim *corev1.PersistentVolumeClaim, p volumebackup.Protection) holtapi.ClaimBackup {
	return holtapi.ClaimBackup{Namespace: claim.Namespace, Name: claim.Name, State: p.State, Reason: p.Reason, Warning: p.Warning,
		LastGood: p.LastGood, Verified: p.Verified, RestoredBytes: p.RestoredBytes, TotalBytes: p.TotalBytes}
}

// Concern is something about a claim's backups that deserves a warning. Claims with the same cause have equal Concerns.
type Concern struct {
	// Summary is a clause that can be followed by "for 3 PVCs".
	Summary string
	// Reason includes the next step, if there is one.
	Reason string
}

// Concerns returns the warnings that a verdict calls for.
func Concerns(p volumebackup.Protection) []Concern {
	var all []Concern
	switch {
	case p.State == volumebackup.Overdue:
		all = append(all, Concern{"the backup is overdue", p.Reason})
	case p.State == volumebackup.Failing:
		all = append(all, Concern{"the last backup failed", p.Reason})
	case p.State == volumebackup.Unprotected:
		all = append(all, Concern{"no backup is possible", p.Reason})
	case p.RestoreFailing():
		all = append(all, Concern{"the restore is failing", p.Reason})
	}
	if p.Warning != "" {
		all = append(all, Concern{"earlier backups need attention", p.Warning})
	}
	return all
}
