package totalloss

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Outcome is what a restore does with a claim.
type Outcome int

const (
	// Restore claims get a new volume, which is filled from a backup.
	Restore Outcome = iota
	// Lost claims had a built-in volume, and have no backup. They stay bound to that volume.
	Lost
	// Unprovisioned claims of a built-in class had no volume yet, and have no backup. They may have got data later, so they
	// are marked as incomplete.
	Unprovisioned
	// External claims have a volume that Holt cannot back up, or are waiting for one. They keep it.
	External
	// Ephemeral claims are removed, and a new pod gets a new one.
	Ephemeral
)

// Claim is one claim's part of a Plan. Its objects are shared with the store, and must not be changed.
type Claim struct {
	*corev1.PersistentVolumeClaim
	// Volume is nil if the claim has none.
	Volume  *corev1.PersistentVolume
	Outcome Outcome
	// Backup is set if the outcome is Restore.
	Backup catalog.Entry
	// grant lets the claim have a Backup that was taken in a namespace with another UID.
	grant string
}

// Plan says where the data of each claim comes from.
type Plan struct {
	// Claims are sorted by namespace and name, like Others.
	Claims []Claim
	// Others has the newest backup of each claim that the state lacks. If the state has an earlier claim of the same name,
	// the backup is listed only if it is newer than that claim's.
	Others []catalog.Entry
	// Nodes is how many nodes were Ready and not cordoned.
	Nodes int
}

// RestoresVolumes reports whether any claim gets a backup.
func (p Plan) RestoresVolumes() bool {
	return slices.ContainsFunc(p.Claims, func(claim Claim) bool { return claim.Outcome == Restore })
}

// Sources are the backups that a restore can choose from.
type Sources struct {
	Catalog *catalog.Contents
	// Saved is when the state was backed up.
	Saved time.Time
	// At rules out later points and backups of volumes, unless it is zero.
	At time.Time
	// Points says when each recovery point that has been merged into the state was taken, by namespace.
	Points map[string]time.Time
}

// claimsSaved returns when the claims of a namespace were saved. They come from its point or from the state, whichever is newer.
func (s Sources) claimsSaved(namespace string) time.Time {
	if taken := s.Points[namespace]; taken.After(s.Saved) {
		return taken
	}
	return s.Saved
}

// matcher chooses backups for the claims of one state.
type matcher struct {
	Sources
	view     fsm.View
	byVolume map[string][]catalog.Entry
	byClaim  map[types.UID][]catalog.Entry
	// successors has the backups of restored claims that are newer than the state, by the claim's name.
	successors map[types.NamespacedName][]catalog.Entry
}

// Match chooses a backup for each claim of the state.
func Match(view fsm.View, sources Sources) Plan {
	m := matcher{Sources: sources, view: view, byVolume: map[string][]catalog.Entry{}, byClaim: map[types.UID][]catalog.Entry{},
		successors: map[types.NamespacedName][]catalog.Entry{}}
	for _, volume := range sources.Catalog.Volumes() {
		for _, entry := range sources.Catalog.Of(volume) {
			if sources.inTime(entry.Backup.Taken) {
				m.add(entry)
			}
		}
	}
	var plan Plan
	for o := range view.List(volumeutil.Claims, "") {
		plan.Claims = append(plan.Claims, m.match(o.Value.(*corev1.PersistentVolumeClaim)))
	}
	for o := range view.List(nodes, "") {
		if volumeutil.Available(o.Value.(*corev1.Node)) {
			plan.Nodes++
		}
	}
	plan.Others = m.others(plan.Claims)
	return plan
}

func (m matcher) add(entry catalog.Entry) {
	m.byVolume[entry.Volume.Name] = append(m.byVolume[entry.Volume.Name], entry)
	m.byClaim[entry.Volume.ClaimUID] = append(m.byClaim[entry.Volume.ClaimUID], entry)
	if entry.Volume.Restored && entry.Backup.Taken.After(m.claimsSaved(entry.Backup.Namespace)) {
		name := types.NamespacedName{Namespace: entry.Backup.Namespace, Name: entry.Volume.Claim}
		m.successors[name] = append(m.successors[name], entry)
	}
}

func (m matcher) match(c *corev1.PersistentVolumeClaim) Claim {
	claim := Claim{PersistentVolumeClaim: c}
	if pv := volumeutil.Volume(m.view, volumeutil.VolumeName(c)); pv != nil && volumeutil.Reserves(pv, c) {
		claim.Volume = pv
	}
	backup, found := m.ownBackup(c)
	request, _ := volumebackup.RestoreOf(c)
	requested, isRestoring := m.Catalog.Find(request.Backup, request.Volume)
	lastRestore := volumebackup.LastRestore(c)
	origin, wasRestored := m.Catalog.Find(lastRestore.Backup, lastRestore.Volume)
	// A claim is not backed up while it waits for its data, so a later backup proves that the restore has finished.
	finishedSince := found && backup.Backup.Taken.After(m.claimsSaved(c.Namespace))
	switch {
	case m.isEphemeral(claim):
		claim.Outcome = Ephemeral
	case claim.Volume != nil && !volumeutil.IsBuiltIn(claim.Volume):
		claim.Outcome = External
	case isRestoring && !finishedSince:
		claim.Backup = requested
		claim.grant = request.Grant
	case wasRestored && (!found || lastRestore.Supersedes(backup.Backup.ID, backup.Backup.Taken)):
		claim.Backup = origin // the cluster was lost before the claim was backed up again
		claim.grant = lastRestore.Grant
	case found:
		claim.Backup = backup
	case claim.Volume == nil && !m.hasBuiltInClass(c):
		claim.Outcome = External
	case claim.Volume != nil || c.Spec.VolumeName != "":
		claim.Outcome = Lost
	default:
		claim.Outcome = Unprovisioned
	}
	return claim
}

// ownBackup returns the best backup of the claim's volume, or of any other volume that the claim has had. It ignores a backup
// from another namespace, which has adopted the volume and may have put its own data there.
//
// A later claim of the same name counts only if it was restored. Otherwise it may be the empty one that a StatefulSet creates
// after a deletion by mistake.
func (m matcher) ownBackup(c *corev1.PersistentVolumeClaim) (catalog.Entry, bool) {
	namespace, exists := m.view.Get(fsm.Key{Resource: namespaces, Name: c.Namespace})
	successors := m.successors[types.NamespacedName{Namespace: c.Namespace, Name: c.Name}]
	candidates := slices.Concat(m.byVolume[volumeutil.VolumeName(c)], m.byClaim[c.UID], successors)
	candidates = slices.DeleteFunc(candidates, func(e catalog.Entry) bool {
		return !exists || !m.Catalog.Owns(namespace.Value.GetUID(), e.Backup.NamespaceUID)
	})
	if len(candidates) == 0 {
		return catalog.Entry{}, false
	}
	return slices.MinFunc(candidates, bestFirst), true
}

// bestFirst has the order of catalog.Contents.At: the newest backup wins, unless it is damaged.
func bestFirst(a, b catalog.Entry) int {
	switch {
	case a.Damaged && !b.Damaged:
		return 1
	case b.Damaged && !a.Damaged:
		return -1
	}
	return catalog.NewestFirst(a.Backup, b.Backup)
}

func (m matcher) hasBuiltInClass(c *corev1.PersistentVolumeClaim) bool {
	class := volumeutil.Class(m.view, volumeutil.ClassName(c))
	return class != nil && (class.Provisioner == localvolume.Provisioner || class.Provisioner == copies.Driver)
}

// isEphemeral reports whether the claim was created for a generic ephemeral volume. It is not enough that a pod owns the
// claim, because a StatefulSet that scales down does that to ordinary claims.
func (m matcher) isEphemeral(claim Claim) bool {
	owner := metav1.GetControllerOfNoCopy(claim)
	if owner == nil || owner.Kind != "Pod" {
		return false
	}
	o, exists := m.view.Get(fsm.Key{Resource: pods, Namespace: claim.Namespace, Name: owner.Name})
	if !exists || o.Value.GetUID() != owner.UID {
		return claim.Volume != nil && claim.Volume.Annotations[volumedata.EphemeralAnnotation] != ""
	}
	pod := o.Value.(*corev1.Pod)
	return slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
		name, ephemeral := volumeutil.ClaimOf(pod, &volume)
		return ephemeral && name == claim.Name
	})
}

// others returns Plan.Others.
func (m matcher) others(claims []Claim) []catalog.Entry {
	chosen := map[types.NamespacedName]catalog.Entry{}
	used := map[string]bool{}
	known := map[types.UID]bool{}
	for _, claim := range claims {
		known[claim.UID] = true
		if claim.Outcome == Restore {
			chosen[types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}] = claim.Backup
			used[claim.Backup.Backup.ID+"/"+claim.Backup.Volume.Name] = true
		}
	}
	byName := map[types.NamespacedName]catalog.Entry{}
	for uid, entries := range m.byClaim {
		entry := slices.MinFunc(entries, bestFirst)
		if known[uid] || used[entry.Backup.ID+"/"+entry.Volume.Name] {
			continue
		}
		name := types.NamespacedName{Namespace: entry.Backup.Namespace, Name: entry.Volume.Claim}
		if namesake, ok := chosen[name]; ok && catalog.NewestFirst(namesake.Backup, entry.Backup) < 0 {
			continue
		}
		if other, ok := byName[name]; !ok || bestFirst(entry, other) < 0 {
			byName[name] = entry
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b catalog.Entry) int {
		return cmp.Or(cmp.Compare(a.Backup.Namespace, b.Backup.Namespace), cmp.Compare(a.Volume.Claim, b.Volume.Claim))
	})
}
