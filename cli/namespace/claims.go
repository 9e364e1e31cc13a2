package namespace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// origin is where a claim gets its data from.
type origin int

const (
	fromBackup origin = iota
	// fromVolume is the claim's old volume, which is retained or in the trash.
	fromVolume
	// fromPresent leaves an existing claim's data as it is, because the source has none.
	fromPresent
	// fromNothing creates an empty claim in place of one that had data.
	fromNothing
	// neverBound creates a claim that had no volume yet.
	neverBound
)

// claimStep restores one claim.
type claimStep struct {
	origin origin
	saved  object
	// desired is the claim to create. pv is the volume that it had, or nil.
	desired *corev1.PersistentVolumeClaim
	pv      *corev1.PersistentVolume
	// backup is set for fromBackup, and for a dump.
	backup *holtapi.VolumeBackup
	// missing says why the source lacks the data.
	missing string
	// exists says whether the target has the claim. isReplaced is set if that has to be deleted, because it cannot be filled in place.
	exists, isReplaced bool
	// isOlder is set if the data may lack what the saved Jobs have done.
	isOlder bool
	// stored is the claim once it has its data.
	stored object
}

// claim returns the saved claim with a name, or nil.
func (s *source) claim(name string) object {
	at := slices.IndexFunc(s.saved.Objects, func(u object) bool { return u.GetName() == name && is(u, apply.Claim) })
	if at < 0 {
		return nil
	}
	return s.saved.Objects[at]
}

// backupOf returns a claim's backup in the source, or says why there is none.
func (s *source) backupOf(claim string) (backup *holtapi.VolumeBackup, missing string) {
	if s.point == nil {
		return nil, "its volume is no longer in the trash, and has no backup"
	}
	for _, c := range s.point.Claims {
		switch {
		case c.Name != claim:
		case c.Backup != nil && c.Backup.Damaged:
			return nil, "its backup is damaged"
		default:
			return c.Backup, c.Missing
		}
	}
	return nil, "the recovery point has no backup of it"
}

// lastRestoreOf returns the backup that a claim was filled from, or was waiting for. claim may be nil.
func lastRestoreOf(u object) volumebackup.Restored {
	if u == nil {
		return volumebackup.Restored{}
	}
	claim := typed[corev1.PersistentVolumeClaim](u)
	if request, isRestoring := volumebackup.RestoreOf(claim); isRestoring {
		return volumebackup.Restored{Restore: request}
	}
	return volumebackup.LastRestore(claim)
}

func (p *plan) planClaims(copier *copier) {
	for _, u := range p.source.saved.Objects {
		if is(u, apply.Claim) && !isEphemeral(u) {
			c := p.planClaim(u, copier)
			p.claims = append(p.claims, c)
			p.adviseOn(c)
		}
	}
}

func (p *plan) planClaim(saved object, copier *copier) *claimStep {
	edited := saved.DeepCopy()
	copier.rewrite("", edited.Object["metadata"])
	annotate(edited, runAnnotation, "")
	old := typed[corev1.PersistentVolumeClaim](edited)
	c := &claimStep{saved: saved, desired: volume.Unbound(old)}
	c.desired.Name = saved.GetName()
	c.desired.OwnerReferences = nil
	for i, pv := range p.source.saved.Volumes {
		if pv.Name == old.Spec.VolumeName {
			c.pv = &p.source.saved.Volumes[i]
		}
	}
	live := p.live[keyOf(saved)]
	c.exists = live != nil
	c.backup, c.missing = p.source.backupOf(saved.GetName())
	if newest, exists := p.survey.backups[old.Spec.VolumeName]; exists && c.backup == nil {
		c.backup = &newest
		c.isOlder = true
	}
	// An earlier run of this restore may have created the claim empty.
	wasCreatedEmpty := c.exists && p.survey.resumed != nil && live.GetAnnotations()[runAnnotation] == p.survey.resumed.ID+emptySuffix
	isSameClaim := c.exists && live.GetUID() == saved.GetUID()
	switch {
	case c.backup != nil && !c.backup.Dump:
		c.origin = fromBackup
		isBlock := func(spec corev1.PersistentVolumeClaimSpec) bool {
			return ptr.Deref(spec.VolumeMode, "") == corev1.PersistentVolumeBlock
		}
		c.isReplaced = c.exists && (p.options.isCopy() || isBlock(old.Spec) || isBlock(typed[corev1.PersistentVolumeClaim](live).Spec))
	case p.survey.adoptable.Has(old.Spec.VolumeName) && !isSameClaim && (!c.exists || volume.IsBuiltIn(c.pv) || hasVolume(live, c.pv)):
		c.origin = fromVolume
		c.desired.Spec.VolumeName = c.pv.Name
	case c.exists && !wasCreatedEmpty:
		c.origin = fromPresent
		c.isOlder = !isSameClaim
	case old.Spec.VolumeName == "" && !volumebackup.IsRestoring(old):
		c.origin = neverBound
		if !p.options.isCopy() {
			c.desired.Spec = old.Spec
		}
	default:
		c.origin = fromNothing
		c.isOlder = true
		if !p.options.EmptyVolumes && (c.pv == nil || volume.IsBuiltIn(c.pv)) {
			c.desired.Annotations[transfer.IncompleteAnnotation] = "true"
		}
	}
	if c.origin != fromVolume && c.origin != neverBound && ptr.Deref(c.desired.Spec.StorageClassName, "") == "" {
		c.desired.Spec.StorageClassName = nil // without a class, it would take any hand-made volume, such as the original's
	}
	return c
}

func hasVolume(claim object, pv *corev1.PersistentVolume) bool {
	return field[string](claim.Object, "spec.volumeName") == pv.Name
}

// adviseOn adds the manual steps for a claim that the restore cannot fill.
func (p *plan) adviseOn(c *claimStep) {
	name := c.desired.Name
	target := p.options.target()
	if c.desired.Annotations[transfer.IncompleteAnnotation] != "" {
		p.manual = append(p.manual, fmt.Sprintf("Fill PVC %s with holt volume import, or let pods use it empty: kubectl annotate pvc %[1]s -n %s %s-",
			name, target, transfer.IncompleteAnnotation))
	}
	if c.backup != nil && c.backup.Dump {
		p.manual = append(p.manual, fmt.Sprintf("Once the database on PVC %s is running, load its dump from %s. For PostgreSQL, run: "+
			"holt volume dump %[1]s -n %[3]s --backup %s | kubectl exec -i POD -n %s -- psql -U postgres",
			name, formatTime(c.backup.Taken), p.options.Namespace, c.backup.ID, target))
	}
	if c.origin == fromBackup && c.pv != nil && p.survey.trashed.Has(c.pv.Name) {
		p.notef("The old volume of PVC %s is in the trash, and has newer data than its backup. To use that instead, stop its pods after the "+
			"restore, and run: holt volume adopt %s %[1]s -n %[3]s --replace", name, c.pv.Name, target)
	}
	hasData := c.exists && field[string](p.live[keyOf(c.saved)].Object, "spec.volumeName") != ""
	if c.origin == fromPresent && hasData && p.survey.resumed == nil {
		p.notef("WARNING: PVC %s keeps its present data, which may not fit the restored workloads.", name)
	}
}

// describe says where the claim's data comes from.
func (c *claimStep) describe(from *source, now time.Time) string {
	missing := cmp.Or(c.missing, "it has no backup")
	if c.backup != nil && c.backup.Dump {
		missing = "its backup is a dump, which you have to load yourself"
	}
	switch c.origin {
	case fromBackup:
		text := fmt.Sprintf("backup %s, with data from %s", c.backup.ID, formatMoment(c.backup.Taken, now))
		if c.isOlder {
			text += ", because its volume is no longer in the trash"
		}
		if c.exists {
			text += "; this REPLACES its present data"
		}
		return text
	case fromVolume:
		text := "its old volume " + c.pv.Name + ", as it was when it was last used"
		if from.trashed != nil {
			text = "its old volume " + c.pv.Name + ", with data from " + formatMoment(from.trashed.Deleted, now)
		}
		if c.exists {
			text += "; any other volume that it has now is retained"
		}
		return text
	case fromPresent:
		return "keeps its present data, because " + missing
	case fromNothing:
		return "EMPTY, because " + missing
	}
	return "empty, because it had no volume yet"
}

// usesEmptyClaim reports whether a workload's pods would start on a claim that has lost its data.
func (p *plan) usesEmptyClaim(workload object) bool {
	if p.options.EmptyVolumes {
		return false
	}
	return slices.ContainsFunc(p.claims, func(c *claimStep) bool { return c.origin == fromNothing && usesClaim(workload, c.desired.Name) })
}

func usesClaim(workload object, claim string) bool {
	for _, v := range mapsAt(apply.PodSpec(workload), "volumes") {
		if field[string](v, "persistentVolumeClaim.claimName") == claim {
			return true
		}
	}
	for _, template := range mapsAt(workload.Object, "spec.volumeClaimTemplates") {
		ordinal, hasPrefix := strings.CutPrefix(claim, field[string](template, "metadata.name")+"-"+workload.GetName()+"-")
		if _, err := strconv.Atoi(ordinal); hasPrefix && err == nil {
			return true
		}
	}
	return false
}
