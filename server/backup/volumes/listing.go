package volumes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// listing collects claims and their backups for an answer.
type listing struct {
	term     *term
	request  request
	view     fsm.View
	contents *catalog.Contents
	claims   map[types.NamespacedName]*holtapi.BackedUpClaim
	// anyNode is a node for the restores whose own node is gone. It may be empty.
	anyNode string
	// beforeRestore has the IDs of the backups that were taken before a restore.
	beforeRestore map[string]bool
}

func (t *term) newListing(r request) *listing {
	l := &listing{term: t, request: r, view: t.State.View(), contents: t.store.Catalog.Contents(),
		claims: map[types.NamespacedName]*holtapi.BackedUpClaim{}, beforeRestore: map[string]bool{}}
	for _, point := range l.contents.Points {
		for _, claim := range point.Claims {
			l.beforeRestore[claim.Backup] = point.Reason == holtapi.ReasonRestore
		}
	}
	for o := range l.view.List("nodes", "") {
		if node := o.Value.(*corev1.Node); volumeutil.AcceptsAnyPod(node) {
			l.anyNode = node.Name
			break
		}
	}
	return l
}

// list returns what a request may see of a claim, of a namespace or of the cluster.
func (t *term) list(r request) []holtapi.BackedUpClaim {
	l := t.newListing(r)
	isSelected := func(namespace, name string) bool {
		return (r.namespace == "" || namespace == r.namespace) && (r.claim == "" || name == r.claim)
	}
	for claim := range claimsIn(l.view, r.namespace) {
		if isSelected(claim.Namespace, claim.Name) {
			l.claim(claim.Namespace, claim.Name)
		}
	}
	for _, backup := range slices.SortedFunc(maps.Values(l.contents.Backups), catalog.NewestFirst) {
		for _, volume := range backup.Volumes {
			if isSelected(backup.Namespace, volume.Claim) && r.maySee(l.view, l.contents, backup) {
				l.add(backup, volume)
			}
		}
	}
	return l.sorted()
}

// claim returns the entry for a claim, and adds it if necessary.
func (l *listing) claim(namespace, name string) *holtapi.BackedUpClaim {
	key := types.NamespacedName{Namespace: namespace, Name: name}
	if listed := l.claims[key]; listed != nil {
		return listed
	}
	listed := &holtapi.BackedUpClaim{Namespace: namespace, Name: name, Backups: []holtapi.VolumeBackup{}}
	l.claims[key] = listed
	if claim := volumeutil.Claim(l.view, namespace, name); claim != nil {
		last := l.term.failureOfClaim(claim)
		listed.Protection = new(l.judge(claim, last))
		listed.Volume = claim.Spec.VolumeName
		if l.request.mayReadDumps {
			listed.Output = last.output
		}
	}
	return listed
}

// judge returns the verdict on a claim. Only an administrator learns what is wrong with the location.
func (l *listing) judge(claim *corev1.PersistentVolumeClaim, last failure) volumebackup.Protection {
	settings, _ := settingsIn(l.view)
	if settings.Problem != "" && !l.request.isAdmin {
		settings.Problem = locationFailed
	}
	settings.KeysProblem = keyring.BackupProblem(l.view)
	verdict := volumebackup.Judge(claim, volumeOf(l.view, claim), settings, time.Now())
	if last.locationProblem != "" && l.request.isAdmin {
		verdict.Reason = plaintext.OneLine(last.locationProblem)
	}
	return verdict
}

// add must only be called with a backup that the user may see, because that includes a grant to restore it.
func (l *listing) add(backup catalog.Backup, volume catalog.Volume) {
	claim := l.claim(backup.Namespace, volume.Claim)
	claim.Backups = append(claim.Backups, l.describe(backup, volume, namespaceUID(l.view, backup.Namespace)))
}

// describe includes a grant for the namespace into, if that exists and needs one.
func (l *listing) describe(backup catalog.Backup, volume catalog.Volume, into types.UID) holtapi.VolumeBackup {
	record := l.contents.Repositories[volume.Repository]
	listed := holtapi.VolumeBackup{
		ID:         backup.ID,
		Volume:     volume.Name,
		Taken:      backup.Taken,
		Pause:      metav1.Duration{Duration: backup.Pause},
		Files:      volume.Files,
		Bytes:      volume.Bytes,
		SentBytes:  volume.Sent,
		Damaged:    record.Damage != "",
		Dump:       volume.Dump,
		Repository: volume.Repository,
		Snapshot:   volume.Snapshot,
		Spec:       volume.Spec,
		Node:       l.anyNode,
	}
	listed.BeforeRestore = l.beforeRestore[backup.ID]
	if !listed.Damaged && backup.Sequence <= record.VerifiedSequence {
		listed.Verified = record.Verified
	}
	if node := volumeutil.Node(l.view, backup.Node); node != nil && volumeutil.Available(node) {
		listed.Node = node.Name
	}
	if into != "" && !l.contents.Owns(into, backup.NamespaceUID) {
		listed.Grant = grantFor(l.term.Keys().Keys()[0], catalog.Entry{Backup: backup, Volume: volume}, into)
	}
	return listed
}

func (l *listing) sorted() []holtapi.BackedUpClaim {
	claims := []holtapi.BackedUpClaim{}
	for _, claim := range l.claims {
		claims = append(claims, *claim)
	}
	slices.SortFunc(claims, func(a, b holtapi.BackedUpClaim) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return claims
}
