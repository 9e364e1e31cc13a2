package alerts

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/objects/deletedclaim"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// deletedClaims returns a problem for each PVC with backups that was deleted recently, and has not got any data back.
func deletedClaims(v fsm.View, now time.Time) (problems []holtapi.Problem) {
	latest := map[types.NamespacedName]deletedclaim.Note{}
	var claims []types.NamespacedName
	for _, note := range deletedclaim.All(v) {
		claim := types.NamespacedName{Namespace: note.Namespace, Name: note.Claim}
		other, isKnown := latest[claim]
		if !isKnown {
			claims = append(claims, claim)
		}
		if !isKnown || note.Deleted.After(other.Deleted) {
			latest[claim] = note
		}
	}
	if len(claims) == 0 {
		return nil
	}
	around := protection.Surroundings(v, now)
	around.Backup = func(namespace, name string) volumedata.Backup {
		note := latest[types.NamespacedName{Namespace: namespace, Name: name}]
		return volumedata.Backup{Taken: note.LastBackup, Dump: note.Dump, OfDeletedClaim: true}
	}
	disks := volumeutil.Disks(v).In(around)
	for _, claim := range claims {
		present := volumeutil.Claim(v, claim.Namespace, claim.Name)
		best, hasData := disks.Locate(claim.Namespace, claim.Name).Fallback()
		if !hasData || wasGivenData(present) {
			continue
		}
		reason := "was deleted"
		if present != nil {
			reason += ", and an empty PVC has taken its place"
		}
		object := "persistentvolumeclaim/" + claim.Name
		problems = append(problems, holtapi.Problem{ID: claim.Namespace + "/" + object + "#deleted", Namespace: claim.Namespace, Object: object,
			Severity: holtapi.SeverityWarning, Level: holtapi.LevelDegraded, Since: latest[claim].Deleted,
			Reason: reason + "; its data is in " + best.Description, Next: "if that was a mistake, " + best.Step, Command: best.Command})
	}
	return problems
}

// wasGivenData reports whether a claim has adopted a volume, or is filled from a backup or an archive. claim may be nil.
func wasGivenData(claim *corev1.PersistentVolumeClaim) bool {
	if claim == nil {
		return false
	}
	hasAdopted := claim.Spec.VolumeName != "" && claim.Spec.VolumeName != "pvc-"+string(claim.UID)
	return hasAdopted || volumedata.ImportUnfinished(claim) || !volumebackup.LastRestore(claim).Finished.IsZero()
}
