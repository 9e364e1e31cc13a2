package amend

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	namespaces          = "namespaces"
	nodes               = "nodes"
	pods                = "pods"
	jobs                = "jobs.batch"
	cronJobs            = "cronjobs.batch"
	roleBindings        = "rolebindings.rbac.authorization.k8s.io"
	clusterRoleBindings = "clusterrolebindings.rbac.authorization.k8s.io"

	// maxEffectBytes keeps an answer below the 1 MiB that a follower passes on from the leader.
	maxEffectBytes = 512 << 10
	// maxUnreportedNodes does the same for the names of nodes.
	maxUnreportedNodes = 1000
	// maxNoteBytes does the same for the role bindings, and for the Jobs.
	maxNoteBytes = 100 << 10
)

var (
	storageResources = []string{namespaces, nodes, volumeutil.Claims, volumeutil.Volumes, copies.Store,
		volumeutil.Snapshots, volumeutil.SnapshotContents}
	resources    = slices.Concat(storageResources, []string{pods, jobs, cronJobs, roleBindings, clusterRoleBindings, kinds.Definitions})
	settingsKey  = fsm.Key{Resource: "configmaps", Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}
	podRangesKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: podranges.ConfigMap}
	registry     = sync.OnceValue(kinds.Builtin)
)

// Needs reports whether Backup needs the object with this key.
func Needs(key fsm.Key) bool {
	return slices.Contains(resources, key.Resource) || key == podRangesKey || key == settingsKey
}

// ConcernsVolumes selects the objects that the rules about volumes need. If Backup gets only these, no other rule has any effect.
func ConcernsVolumes(key fsm.Key) bool { return slices.Contains(storageResources, key.Resource) }

// Options are an administrator's choices.
type Options struct {
	// RoleBindings restores access that has been revoked since the backup.
	RoleBindings bool
	// BackTo is the time that the state goes back to. It is zero if the restore gives up no later recovery point.
	BackTo time.Time
}

// Result is the outcome of Backup.
type Result struct {
	// Changes has the new stored form of each changed or added object. It is nil for an object that must not be restored.
	Changes map[fsm.Key][]byte
	Plan    holtapi.RestorePlan
}

// amendment applies the rules to one backup.
type amendment struct {
	// backup is edited in place, and becomes the restored state.
	backup  *objects
	present *present
	options Options
	effects []holtapi.RestoreEffect
	notes   holtapi.RestoreNotes
	// crds has the names of the backup's CRDs.
	crds map[string]bool
	// leftOut has the data that the left-out records pointed to.
	leftOut map[string][]holding
	// recency has the orphaned volumes that compete for one claim.
	recency map[string]volumedata.Recency
}

// Backup applies all rules. stored has the stored form of each object of the backup that Needs selects. view is the state
// that the restore replaces, or nil if there is none. Backup fails if it cannot decode an object.
func Backup(stored map[fsm.Key][]byte, view *fsm.View, options Options, now time.Time) (Result, error) {
	a := amendment{backup: newObjects(), present: newPresent(view), leftOut: map[string][]holding{},
		recency: map[string]volumedata.Recency{}, options: options, crds: map[string]bool{}}
	// An object may come from a build that encodes it differently, so changes are found by comparing this build's encodings.
	before := map[fsm.Key][]byte{}
	for key, raw := range stored {
		if key.Resource == kinds.Definitions {
			a.crds[key.Name] = true
			continue
		}
		if key == settingsKey {
			continue
		}
		kind := registry().ByStore(key.Resource)
		value, err := kind.Decode(raw)
		if err != nil {
			return Result{}, fmt.Errorf("%s: %w", key, err)
		}
		value = value.DeepCopyObject().(fsm.Value) // a decoded object may share memory with others
		before[key], err = kind.Encode(value)
		if err != nil {
			return Result{}, fmt.Errorf("%s: %w", key, err)
		}
		a.backup.add(key, value)
	}
	a.present.sameCluster = a.present.clusterID() != "" && a.present.clusterID() == a.backup.clusterID()

	// Retain comes first, because a volume that keeps it has no pending deletion. The pods, the effects and the reports
	// come last, because they depend on the outcome of the other rules.
	a.keepRetain()
	a.cancelClaimDeletions()
	a.protectSnapshots()
	a.markExistingData()
	a.stopVolumeDeletions()
	a.markClaims()
	a.markMisplaced()
	a.withholdRevokedAccess()
	a.advanceCronJobs(now)
	a.advanceJobs()
	if err := a.keepPods(now); err != nil {
		return Result{}, err
	}
	a.compareWithPresent(now)
	a.updateReports(now)
	hasLocation := stored[settingsKey] != nil
	if view != nil && !hasLocation {
		_, hasLocation = view.Get(settingsKey)
	}
	if system := a.backup.namespaces[metav1.NamespaceSystem]; system != nil && hasLocation && !options.BackTo.IsZero() {
		savednamespace.AddRewind(system, savednamespace.Rewind{To: options.BackTo.UTC(), At: now.UTC()})
	}

	changes := map[fsm.Key][]byte{}
	for key := range before {
		if a.backup.all[key] == nil {
			changes[key] = nil
		}
	}
	for key, value := range a.backup.all {
		raw, err := registry().ByStore(key.Resource).Encode(value)
		if err != nil {
			return Result{}, fmt.Errorf("%s: %w", key, err)
		}
		if !bytes.Equal(raw, before[key]) {
			changes[key] = raw
		}
	}
	return Result{Changes: changes, Plan: a.plan()}, nil
}

// note records an effect. about describes the volume.
func (a *amendment) note(kind holtapi.EffectKind, about holtapi.RestoreEffect, note string) {
	about.Kind = kind
	about.Note = note
	a.effects = append(a.effects, about)
}

// plan sorts the effects, and leaves out the least serious ones if there are too many.
func (a *amendment) plan() holtapi.RestorePlan {
	slices.SortFunc(a.effects, func(x, y holtapi.RestoreEffect) int {
		return cmp.Or(
			cmp.Compare(slices.Index(holtapi.EffectKinds, x.Kind), slices.Index(holtapi.EffectKinds, y.Kind)),
			cmp.Compare(x.Namespace, y.Namespace),
			cmp.Compare(x.Claim, y.Claim),
			a.recency[x.Volume].Compare(a.recency[y.Volume]),
			cmp.Compare(x.Volume, y.Volume),
			cmp.Compare(x.Note, y.Note))
	})
	plan := holtapi.RestorePlan{Effects: []holtapi.RestoreEffect{}, Omitted: map[holtapi.EffectKind]int{}, RestoreNotes: a.sortedNotes()}
	size := 0
	for _, effect := range a.effects {
		encoded, _ := json.Marshal(effect) // strings cannot fail
		size += len(encoded)
		if size > maxEffectBytes {
			plan.Omitted[effect.Kind]++
		} else {
			plan.Effects = append(plan.Effects, effect)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(a.present.nodes)) {
		if !a.present.reportIsCurrent(node) && len(plan.UnreportedNodes) < maxUnreportedNodes {
			plan.UnreportedNodes = append(plan.UnreportedNodes, node)
		}
	}
	return plan
}

// sortedNotes sorts the notes, and leaves out the last ones if there are too many.
func (a *amendment) sortedNotes() holtapi.RestoreNotes {
	notes := a.notes
	slices.SortFunc(notes.RoleBindings, func(x, y holtapi.RevokedBinding) int {
		return cmp.Or(cmp.Compare(x.Namespace, y.Namespace), cmp.Compare(x.Name, y.Name))
	})
	slices.SortFunc(notes.Jobs, func(x, y holtapi.HeldJob) int {
		return cmp.Or(cmp.Compare(x.Namespace, y.Namespace), cmp.Compare(x.Name, y.Name))
	})
	notes.RoleBindings, notes.OmittedRoleBindings = truncate(notes.RoleBindings)
	notes.Jobs, notes.OmittedJobs = truncate(notes.Jobs)
	return notes
}

// truncate returns the first entries that fit into maxNoteBytes, and the number of the others.
func truncate[T any](entries []T) (kept []T, omitted int) {
	size := 0
	for i, entry := range entries {
		encoded, _ := json.Marshal(entry) // strings cannot fail
		size += len(encoded)
		if size > maxNoteBytes {
			return entries[:i], len(entries) - i
		}
	}
	return entries, 0
}
