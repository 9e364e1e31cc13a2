package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// The delays before a failed backup is tried again. No delay is longer than the interval.
var (
	backupRetries = backoff.Policy{First: 30 * time.Second, Max: 15 * time.Minute}
	// An attempt that has paused a pod is repeated less often, and one that has only looked at the pod more often.
	costlyRetries      = backoff.Policy{First: 15 * time.Minute, Max: 6 * time.Hour}
	unprotectedRetries = backoff.Policy{First: 30 * time.Second, Max: 2 * time.Minute}
)

// progressFunc receives the progress of an operation.
type progressFunc func(volumebackup.Progress)

// backUpNow backs up a claim for a user. The backup begins after the call, even if another one is running.
func (t *term) backUpNow(ctx context.Context, namespace, name string, progress progressFunc) (catalog.Backup, error) {
	members, err := t.groupFor(namespace, name)
	if err != nil {
		return catalog.Backup{}, err
	}
	progress(volumebackup.Progress{Step: "waiting"})
	release, err := t.turns.take(ctx, append(members.volumes(), t.turns.nextOfNamespace(namespace))...)
	if err != nil {
		return catalog.Backup{}, err
	}
	defer release()
	current, err := t.currentGroup(members)
	if err != nil {
		return catalog.Backup{}, err
	}
	backup, err := t.backUp(ctx, current, false, progress)
	t.publish(ctx)
	if err != nil {
		return catalog.Backup{}, err
	}
	return backup, t.checkUndamaged(backup)
}

// currentGroup reads a group again after the wait for its turn. That may have taken hours, in which a volume can move to another
// node, or a pod can get another claim.
func (t *term) currentGroup(members group) (group, error) {
	v := t.State.View()
	current := make(group, len(members))
	for i, member := range members {
		now, err := targetFor(v, member.claim.Namespace, member.claim.Name)
		if err != nil {
			return nil, err
		}
		current[i] = now
	}
	isSameGroup := func(first target) bool {
		return slices.EqualFunc(members, groupOf(v, t.store.Catalog.Contents(), first), target.isSame)
	}
	if !slices.ContainsFunc(current, isSameGroup) {
		return nil, fmt.Errorf("PVC %s or the other PVCs of its pods have changed while the backup was waiting; run the command again", members[0].claim.Name)
	}
	return current, nil
}

// checkUndamaged fails if a verification has found damage in one of the backup's repositories while it was being taken.
func (t *term) checkUndamaged(backup catalog.Backup) error {
	repositories := t.store.Catalog.Contents().Repositories
	for _, volume := range backup.Volumes {
		if damage := repositories[volume.Repository].Damage; damage != "" {
			return fmt.Errorf("the backup of PVC %s went into a repository that has turned out to be damaged (%s); "+
				"run the command again, which begins a new repository", volume.Claim, damage)
		}
	}
	return nil
}

// groupFor returns the group of a claim, or explains why the claim is not backed up.
func (t *term) groupFor(namespace, name string) (group, error) {
	v := t.State.View()
	first, err := targetFor(v, namespace, name)
	if err != nil {
		return nil, err
	}
	return groupOf(v, t.store.Catalog.Contents(), first), nil
}

func targetFor(v fsm.View, namespace, name string) (target, error) {
	claim := volumeutil.Claim(v, namespace, name)
	if claim == nil {
		return target{}, errNoClaim(namespace, name)
	}
	if first, included := includedTarget(v, claim); included {
		return first, nil
	}
	if volumebackup.IsRestoring(claim) {
		return target{}, fmt.Errorf("PVC %s is still being restored; see holt volume backups -n %s", name, namespace)
	}
	_, reason := volumebackup.Exclusion(claim, volumeOf(v, claim))
	return target{}, fmt.Errorf("PVC %s cannot be backed up: %s", name, reason)
}

func errNoClaim(namespace, name string) error {
	return fmt.Errorf("the namespace %s has no PVC %s; to select another namespace, use -n", namespace, name)
}

// backUp takes one backup and records the outcome. The caller must have the turn for the group's volumes.
func (t *term) backUp(ctx context.Context, members group, onDemand bool, progress progressFunc) (catalog.Backup, error) {
	began := time.Now()
	backup, err := t.takeBackup(ctx, members, onDemand, progress)
	if err == nil {
		err = t.completePoint(backup, began)
	}
	if err != nil && ctx.Err() != nil {
		return catalog.Backup{}, context.Cause(ctx) // an interruption says nothing about the claims
	}
	first := members[0].claim
	if err != nil {
		t.Log.Warn("the backup of a volume failed", "namespace", first.Namespace, "claim", first.Name, "error", err)
	} else {
		t.Log.Info("backed up a volume", "namespace", first.Namespace, "claim", first.Name, "backup", backup.ID, "pause", backup.Pause)
	}

	delays := backupRetries
	cause := causeOf(err)
	switch cause {
	case volumebackup.CauseCostly:
		delays = costlyRetries
	case volumebackup.CauseUnprotected:
		delays = unprotectedRetries
	}
	v := t.State.View()
	interval, _ := t.intervalOf(v, namespaceIn(v, first.Namespace))
	delays = withinInterval(delays, interval)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, member := range members {
		if err == nil {
			delete(t.failures, goalOf(member.claim))
			continue
		}
		next := t.failures[goalOf(member.claim)].next(err, delays)
		next.unprotected = cause == volumebackup.CauseUnprotected
		t.failures[goalOf(member.claim)] = next
	}
	return backup, err
}

// withinInterval shortens the delays to an interval, unless that is zero.
func withinInterval(delays backoff.Policy, interval time.Duration) backoff.Policy {
	if interval > 0 {
		delays.First = min(delays.First, interval)
		delays.Max = min(delays.Max, interval)
	}
	return delays
}

func causeOf(err error) volumebackup.Cause {
	if failure, ok := errors.AsType[*volumebackup.Failure](err); ok {
		return failure.Cause
	}
	return ""
}

func (t *term) takeBackup(ctx context.Context, members group, onDemand bool, progress progressFunc) (catalog.Backup, error) {
	job, err := t.newJob(ctx, members[0])
	if err != nil {
		return catalog.Backup{}, err
	}
	defer job.close()
	progress(volumebackup.Progress{Step: "preparing"})
	request := volumebackup.BackupJob{MaxPause: t.Policy.MaxPause}
	sessions := map[string]*nodeSession{}
	for _, member := range members {
		name, credentials, err := t.prepareRepository(ctx, member.pv.Name)
		if err != nil {
			return catalog.Backup{}, err
		}
		session := job.open(name, credentials, repository.Append)
		sessions[member.pv.Name] = session
		source := volumebackup.Source{Volume: member.forAgent(), Repository: session.forAgent}
		if previous := t.store.Catalog.Contents().In(name); len(previous) > 0 {
			source.Parent = previous[0].Volume.Snapshot
		}
		request.Sources = append(request.Sources, source)
	}

	result, err := job.run(volumebackup.BackupPath, request, progress)
	if err != nil {
		return catalog.Backup{}, separateOutput(err, job.node.Name)
	}
	backup, err := t.describe(members, sessions, result)
	if err != nil {
		return catalog.Backup{}, err
	}
	backup.OnDemand = onDemand
	backup.Taken = job.captured.UTC()
	err = t.commit(&backup, sessions)
	return backup, err
}

// describe turns a node's result into an entry for the catalog. It takes the node's word only for sizes.
func (t *term) describe(members group, sessions map[string]*nodeSession, result volumebackup.Result) (catalog.Backup, error) {
	namespace := members[0].claim.Namespace
	v := t.State.View()
	backup := catalog.Backup{ID: catalog.NewID(), Pause: result.Pause, Node: members.node(), Namespace: namespace, NamespaceUID: namespaceUID(v, namespace)}
	for _, member := range members {
		// If the namespace was created again meanwhile, its new owner must not get the backup.
		now := volumeutil.Claim(v, namespace, member.claim.Name)
		if now == nil || now.UID != member.claim.UID {
			return catalog.Backup{}, fmt.Errorf("PVC %s was deleted during the backup", member.claim.Name)
		}
		if now.Annotations[transfer.IncompleteAnnotation] != "" {
			return catalog.Backup{}, fmt.Errorf("an import or a restore into PVC %s has begun during the backup", member.claim.Name)
		}
		at := slices.IndexFunc(result.Saved, func(s volumebackup.Saved) bool { return s.Volume == member.pv.Name })
		if at < 0 {
			return catalog.Backup{}, fmt.Errorf("node %s has not backed up PVC %s; see the log of its agent", member.node, member.claim.Name)
		}
		saved := result.Saved[at]
		session := sessions[saved.StoredWith]
		if session == nil || !session.HasSnapshot(saved.Snapshot) {
			return catalog.Backup{}, fmt.Errorf("node %s has reported a backup of PVC %s that it has not uploaded; see the log of its agent",
				member.node, member.claim.Name)
		}
		backup.Volumes = append(backup.Volumes, catalog.Volume{
			Name:       member.pv.Name,
			Claim:      member.claim.Name,
			ClaimUID:   member.claim.UID,
			Spec:       specFor(member.claim),
			Retain:     member.pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain,
			Restored:   volumebackup.LastRestore(member.claim).Backup != "",
			Repository: session.repository,
			Snapshot:   saved.Snapshot,
			Dump:       saved.Dump,
			Files:      saved.Files,
			Bytes:      saved.Bytes,
			Sent:       sessions[member.pv.Name].Sent(),
		})
	}
	return backup, nil
}

// specFor returns what is needed to create a claim again. It leaves out all that a tenant could make arbitrarily large.
func specFor(claim *corev1.PersistentVolumeClaim) corev1.PersistentVolumeClaimSpec {
	modes := slices.Compact(slices.Sorted(slices.Values(claim.Spec.AccessModes)))
	requests := corev1.ResourceList{corev1.ResourceStorage: *claim.Spec.Resources.Requests.Storage()}
	return corev1.PersistentVolumeClaimSpec{
		AccessModes:      modes,
		Resources:        corev1.VolumeResourceRequirements{Requests: requests},
		StorageClassName: new(volumeutil.ClassName(claim)),
		VolumeMode:       claim.Spec.VolumeMode,
	}
}

// commit stores the snapshots, and then lists the backup. In the other order, a crash would list a backup that does not exist.
func (t *term) commit(backup *catalog.Backup, sessions map[string]*nodeSession) error {
	// A user's Ctrl-C must not leave a snapshot that is not listed, because such a snapshot is never pruned.
	ctx := t.ctx
	for _, volume := range backup.Volumes {
		session := sessions[catalog.VolumeOf(volume.Repository)]
		if err := session.Commit(ctx, volume.Snapshot); err != nil {
			return err
		}
	}
	before := t.store.Catalog.Contents()
	if err := t.store.Catalog.Add(ctx, backup); err != nil {
		return err
	}
	for _, volume := range backup.Volumes {
		if previous, _ := before.At(volume.Name, time.Time{}); previous.Volume.ClaimUID != volume.ClaimUID {
			t.stateIsBehind.Store(true)
		}
	}
	return nil
}
