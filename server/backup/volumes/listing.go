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
	"github.com/holt-project/holt/internal/contract/volumebackup"
	"github.com/holt-project/holt/internal/holtapi/backupapi"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// listing collects claims and their backups for an answer.
type listing struct {
	term     *term
	view     fsm.View
	contents *catalog.Contents
	claims   map[types.NamespacedName]*backupapi.Claim
	// anyNode is a node for the restores whose own node is gone. It may be empty.
	anyNode string
}

func (t *term) newListing() *listing {
	l := &listing{term: t, view: t.State.View(), contents: t.store.Catalog.Contents(), claims: map[types.NamespacedName]*backupapi.Claim{}}
	for o := range l.view.List("nodes", "") {
		if node := o.Value.(*corev1.Node); volumeutil.AcceptsAnyPod(node) {
			l.anyNode = node.Name
			break
		}
	}
	return l
}

// list returns what a request may see of a claim, of a namespace or of the cluster.
func (t *term) list(r request) []backupapi.Claim {
	l := t.newListing()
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
			if isSelected(backup.Namespace, volume.Claim) && r.maySee(l.view, backup) {
				l.add(backup, volume)
			}
		}
	}
	return l.sorted()
}

// claim returns the entry for a claim, and adds it if necessary.
func (l *listing) claim(namespace, name string) *backupapi.Claim {
	key := types.NamespacedName{Namespace: namespace, Name: name}
	if listed := l.claims[key]; listed != nil {
		return listed
	}
	listed := &backupapi.Claim{Namespace: namespace, Name: name, Backups: []backupapi.Backup{}}
	l.claims[key] = listed
	if claim := volumeutil.Claim(l.view, namespace, name); claim != nil {
		settings, _ := settingsIn(l.view)
		listed.Protection = new(volumebackup.Judge(claim, volumeOf(l.view, claim), settings, time.Now()))
		listed.Volume = claim.Spec.VolumeName
	}
	return listed
}

// add must only be called with a backup that the user may see, because that includes a grant to restore it.
func (l *listing) add(backup catalog.Backup, volume catalog.Volume) {
	record := l.contents.Repositories[volume.Repository]
	listed := backupapi.Backup{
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
	if !listed.Damaged && backup.Sequence <= record.VerifiedSequence {
		listed.Verified = record.Verified
	}
	if node := volumeutil.Node(l.view, backup.Node); node != nil && volumeutil.Available(node) {
		listed.Node = node.Name
	}
	if uid := namespaceUID(l.view, backup.Namespace); uid != "" && uid != backup.NamespaceUID {
		listed.Grant = grantFor(l.term.Keys().Keys()[0], catalog.Entry{Backup: backup, Volume: volume}, uid)
	}
	claim := l.claim(backup.Namespace, volume.Claim)
	claim.Backups = append(claim.Backups, listed)
}

func (l *listing) sorted() []backupapi.Claim {
	claims := []backupapi.Claim{}
	for _, claim := range l.claims {
		claims = append(claims, *claim)
	}
	slices.SortFunc(claims, func(a, b backupapi.Claim) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return claims
}
