package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// The limits on the restores into new claims that run at once.
	maxRestores        = 6
	maxRestoresPerNode = 2
	// progressInterval is how often the progress of a restore is written to its claim.
	progressInterval = 2 * time.Second
	// maxWriteAttempts bounds the attempts to update a claim that keeps changing.
	maxWriteAttempts = 5
)

var restoreRetries = backoff.Policy{First: 2 * time.Second, Max: 2 * time.Minute}

// runningRestore is a restore into a new claim. Its fields are guarded by term.mu.
type runningRestore struct {
	node, namespace string
	request         volumebackup.Restore
	cancel          context.CancelFunc
	// done is the progress in bytes, as of noted.
	done  int64
	noted time.Time
}

// startRestores starts the restores that claims ask for, and cancels those that they no longer do.
func (t *term) startRestores(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A view from before the lock could show the request of a restore that has just finished, and start it again under its pods.
	v := t.State.View()
	requests := map[types.UID]volumebackup.Restore{}
	var due []dueRestore
	for claim := range claimsIn(v, "") {
		request, requested := volumebackup.RestoreOf(claim)
		if !requested || claim.DeletionTimestamp != nil {
			continue
		}
		requests[claim.UID] = request
		into, bound := targetOf(v, claim)
		isDue := t.restores[claim.UID] == nil && !time.Now().Before(t.failures[goalOf(claim)].retry)
		if !bound || !isCreated(v, into) || !isDue {
			continue
		}
		entry, err := t.requestedEntry(v, claim, request)
		if err != nil {
			continue // publish reports it
		}
		due = append(due, dueRestore{into, request, entry})
	}
	t.startRestoresInTurn(ctx, due)
	if len(requests) == 0 {
		t.restoreRotation = rotation{}
	}
	for uid, running := range t.restores {
		if request, requested := requests[uid]; !requested || request != running.request {
			running.cancel()
		}
	}
}

// dueRestore is a restore that lacks only a slot.
type dueRestore struct {
	into    target
	request volumebackup.Restore
	entry   catalog.Entry
}

// startRestoresInTurn shares the free slots out among the namespaces. It must be called with mu held.
func (t *term) startRestoresInTurn(ctx context.Context, due []dueRestore) {
	for len(due) > 0 && len(t.restores) < maxRestores {
		perNode := map[string]int{}
		perNamespace := map[string]int{}
		for _, running := range t.restores {
			perNode[running.node]++
			perNamespace[running.namespace]++
		}
		due = slices.DeleteFunc(due, func(d dueRestore) bool {
			return t.restores[d.into.claim.UID] != nil || perNode[d.into.node] >= maxRestoresPerNode
		})
		if len(due) == 0 {
			return
		}
		next := slices.MinFunc(due, func(a, b dueRestore) int {
			return t.restoreRotation.compare(a.into.claim.Namespace, b.into.claim.Namespace, perNamespace)
		})
		restoring, cancel := context.WithCancel(ctx)
		running := &runningRestore{node: next.into.node, namespace: next.into.claim.Namespace, request: next.request, cancel: cancel}
		t.restores[next.into.claim.UID] = running
		t.restoreRotation.serve(running.namespace)
		t.workers.Go(func() { t.fillClaim(restoring, next.into, next.entry, running) })
	}
}

// isCreated reports whether the target's node can open the volume. It creates a disk image by itself within moments.
func isCreated(v fsm.View, into target) bool {
	record := volumeutil.RecordOf(v, into.pv)
	if record == nil {
		return true
	}
	own := record.Spec.On(into.node)
	return own != nil && own.Size > 0
}

// requestedEntry returns the backup that a claim asks for, provided that it may have it.
func (t *term) requestedEntry(v fsm.View, claim *corev1.PersistentVolumeClaim, request volumebackup.Restore) (catalog.Entry, error) {
	entry, found := t.store.Catalog.Contents().Find(request.Backup, request.Volume)
	// One message for both cases, so that a tenant learns nothing about the backups of others.
	if !found || !t.mayRestore(v, claim, request, entry) {
		return catalog.Entry{}, fmt.Errorf("%w; then delete this PVC, and restore again", errNoBackup(claim.Namespace, request.Backup))
	}
	if entry.Volume.Dump {
		return catalog.Entry{}, fmt.Errorf("the backup is the output of a command, which you have to load yourself; "+
			"for the steps, run: holt volume restore %s -n %s --backup %s", entry.Volume.Claim, claim.Namespace, entry.Backup.ID)
	}
	if pv := volumeOf(v, claim); pv != nil && !volumeutil.IsBuiltIn(pv) {
		return catalog.Entry{}, errForeignClass
	}
	if isBlock(claim.Spec) != isBlock(entry.Volume.Spec) {
		return catalog.Entry{}, errors.New("the backup has another volumeMode than the PVC; delete this PVC, and restore again")
	}
	class := volumeutil.Class(v, volumeutil.ClassName(claim))
	if isBlock(claim.Spec) && class != nil && class.Provisioner == localvolume.Provisioner {
		return catalog.Entry{}, fmt.Errorf("the storage class %s cannot hold a Block volume; delete this PVC, and restore into sized or replicated", class.Name)
	}
	return entry, nil
}

// mayRestore reports whether the entry belongs to the claim's namespace, or the request has a grant for it.
func (t *term) mayRestore(v fsm.View, claim *corev1.PersistentVolumeClaim, request volumebackup.Restore, entry catalog.Entry) bool {
	uid := namespaceUID(v, claim.Namespace)
	return t.store.Catalog.Contents().Owns(uid, entry.Backup.NamespaceUID) || isGrant(t.Keys(), request.Grant, entry, uid)
}

var errForeignClass = errors.New("a backup can be restored only into the storage classes local, sized and replicated; use a PVC of one of them")

func errNoBackup(namespace, id string) error {
	return fmt.Errorf("the namespace %s has no backup %.20q; see holt volume backups -n %[1]s", namespace, id)
}

func isBlock(spec corev1.PersistentVolumeClaimSpec) bool {
	return ptr.Deref(spec.VolumeMode, "") == corev1.PersistentVolumeBlock
}

// fillClaim makes one attempt at a restore into a new claim, and records the outcome.
func (t *term) fillClaim(ctx context.Context, into target, entry catalog.Entry, running *runningRestore) {
	defer running.cancel()
	restoring := goalOf(into.claim)
	err := t.restore(ctx, into, entry, false, func(p volumebackup.Progress) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if p.Done > 0 && time.Since(running.noted) > progressInterval {
			running.done = p.Done
			running.noted = time.Now()
			last := t.failures[restoring]
			t.failures[restoring] = failure{count: last.count} // the cause of the last failure is gone
		}
	})
	if err == nil {
		// From here on, the loop may see that the request is gone and cancel ctx.
		err = t.finishRestore(t.ctx, into, entry, running.request)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.restores, into.claim.UID)
	if err == nil || ctx.Err() != nil {
		delete(t.failures, restoring)
		return
	}
	t.Log.Warn("the restore of a volume failed; will retry", "namespace", into.claim.Namespace, "claim", into.claim.Name, "error", err)
	t.failures[restoring] = t.failures[restoring].next(err, restoreRetries)
}

// restoreInPlace replaces the data of a claim for a user, who is allowed to read the entry.
func (t *term) restoreInPlace(ctx context.Context, namespace, name string, entry catalog.Entry, progress progressFunc) error {
	v := t.State.View()
	claim := volumeutil.Claim(v, namespace, name)
	if claim == nil {
		return errNoClaim(namespace, name)
	}
	into, ok := targetOf(v, claim)
	switch {
	case claim.Status.Phase != corev1.ClaimBound:
		return fmt.Errorf("PVC %s has no volume; delete it, and restore without --in-place", name)
	case !ok:
		return errForeignClass
	case entry.Volume.Dump:
		return errors.New("the backup is the output of a command; use holt volume dump to get it")
	case isBlock(claim.Spec) || isBlock(entry.Volume.Spec):
		return errors.New("a Block volume cannot keep its old data during a restore; restore into a new PVC, without --in-place")
	}
	if err := t.restore(ctx, into, entry, true, progress); err != nil {
		return err
	}
	request, _ := volumebackup.RestoreOf(claim)
	return t.finishRestore(t.ctx, into, entry, request)
}

// restore has the target's node fill the volume.
func (t *term) restore(ctx context.Context, into target, entry catalog.Entry, inPlace bool, progress progressFunc) error {
	name := entry.Volume.Repository
	progress(volumebackup.Progress{Step: "waiting"})
	release, err := t.turns.take(ctx, into.pv.Name, catalog.VolumeOf(name))
	if err != nil {
		return err
	}
	defer release()
	if volumeutil.Node(t.State.View(), into.node) == nil {
		return fmt.Errorf("no node has an up-to-date copy of the volume; if its node is gone for good, run kubectl delete pvc %s -n %s, "+
			"and then holt volume restore %s -n %[2]s without --in-place", into.claim.Name, into.claim.Namespace, entry.Volume.Claim)
	}
	job, err := t.newJob(ctx, into)
	if err != nil {
		return err
	}
	defer job.close()
	if err := t.checkMarker(ctx); err != nil {
		return err
	}
	credentials, err := t.store.Credentials(ctx, name, t.Keys())
	if err != nil {
		return err
	}
	session := job.open(name, credentials, repository.Read)
	request := volumebackup.RestoreJob{Volume: into.forAgent(), Repository: session.forAgent, Snapshot: entry.Volume.Snapshot,
		Bytes: entry.Volume.Bytes, InPlace: inPlace}
	_, err = job.run(volumebackup.RestorePath, request, progress)
	if causeOf(err) == volumebackup.CauseRestic {
		return fmt.Errorf("%w; if the backup is damaged, %s", err, adviceForAnotherBackup(entry.Volume.Claim, into.claim))
	}
	return err
}

// adviceForAnotherBackup says how a claim can get another backup of the source claim. With --in-place, the data would go
// into the source.
func adviceForAnotherBackup(source string, into *corev1.PersistentVolumeClaim) string {
	advice := fmt.Sprintf("select another one from holt volume backups %s -n %s, and ", source, into.Namespace)
	if source == into.Name {
		return advice + "pass its ID to holt volume restore with --in-place and --backup"
	}
	return advice + fmt.Sprintf("pass its ID to holt volume restore with --backup after you have deleted PVC %s", into.Name)
}

// finishRestore lets the claim's pods start. request is what the claim asked for when the restore began.
func (t *term) finishRestore(ctx context.Context, into target, entry catalog.Entry, request volumebackup.Restore) (err error) {
	for range maxWriteAttempts {
		v := t.State.View()
		claim := volumeutil.Claim(v, into.claim.Namespace, into.claim.Name)
		if claim == nil || claim.UID != into.claim.UID {
			return fmt.Errorf("PVC %s was deleted during the restore", into.claim.Name)
		}
		if now, _ := volumebackup.RestoreOf(claim); now != request {
			return fmt.Errorf("another restore into PVC %s was requested meanwhile", claim.Name)
		}
		err = t.releaseClaim(ctx, claim, volumeOf(v, claim), entry, request)
		if err == nil || !sleep.For(ctx, minTick) {
			break
		}
	}
	if err == nil {
		t.Log.Info("restored a volume", "namespace", into.claim.Namespace, "claim", into.claim.Name, "backup", entry.Backup.ID)
	}
	return err
}

// releaseClaim sets the reclaim policy first, because nothing would remember it once the request is gone.
func (t *term) releaseClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume, entry catalog.Entry,
	request volumebackup.Restore) error {
	// A tenant can write any request, so the catalog has to agree that the old volume was retained.
	retain := request.Retain && entry.Volume.Retain
	if retain && pv != nil && pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
		retained := pv.DeepCopy()
		retained.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		var plan controllers.Plan
		plan.Update(volumeutil.Volumes, retained)
		if err := write(ctx, t.writer, plan); err != nil {
			return err
		}
	}
	next := claim.DeepCopy()
	for _, key := range []string{volumebackup.RestoreAnnotation, volumebackup.WaitForNodesAnnotation, transfer.IncompleteAnnotation} {
		delete(next.Annotations, key)
	}
	from := volumebackup.Restore{Backup: entry.Backup.ID, Volume: entry.Volume.Name, Grant: request.Grant}
	restored := volumebackup.Restored{Claim: claim.UID, Restore: from, Finished: time.Now().UTC()}
	volumeutil.Annotate(next, volumebackup.RestoredAnnotation, restored.Encode())
	message := fmt.Sprintf("Restored backup %s of PVC %s, which was taken at %s", entry.Backup.ID, entry.Volume.Claim,
		entry.Backup.Taken.Format(time.RFC3339))
	var plan controllers.Plan
	plan.Update(volumeutil.Claims, next)
	plan.Report(volumeutil.Claims, claim, corev1.EventTypeNormal, "VolumeRestored", message)
	return write(ctx, t.writer, plan)
}
