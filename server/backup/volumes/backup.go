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
	"github.com/holt-project/holt/internal/contract/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// The limits on the scheduled backups that run at once.
const (
	maxBackups        = 4
	maxBackupsPerNode = 2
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

// startBackups starts the backups that are due, the longest overdue first.
func (t *term) startBackups(ctx context.Context, v fsm.View) {
	contents := t.store.Catalog.Contents()
	for _, due := range t.dueTargets(v, contents, time.Now()) {
		if !t.mayStartOn(due.node) {
			continue
		}
		members := groupOf(v, contents, due)
		release, holder := t.turns.tryTake(nil, members.volumes()...)
		if holder != nil {
			continue
		}
		t.countScheduled(due.node, 1)
		t.workers.Go(func() {
			defer t.countScheduled(due.node, -1)
			defer release()
			_, _ = t.backUp(ctx, members, func(volumebackup.Progress) {}) // backUp records the outcome
		})
	}
}

func (t *term) dueTargets(v fsm.View, contents *catalog.Contents, now time.Time) []target {
	t.mu.Lock()
	defer t.mu.Unlock()
	var due []target
	dueAt := map[string]time.Time{}
	for claim := range claimsIn(v, "") {
		candidate, included := includedTarget(v, claim)
		if !included {
			continue
		}
		at := candidate.dueAt(contents, t.Interval, now)
		if last, failed := t.failures[claim.UID]; failed {
			at = last.retry
		}
		if !at.After(now) {
			due = append(due, candidate)
			dueAt[candidate.pv.Name] = at
		}
	}
	slices.SortStableFunc(due, func(a, b target) int { return dueAt[a.pv.Name].Compare(dueAt[b.pv.Name]) })
	return due
}

func (t *term) mayStartOn(node string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	total := 0
	for _, count := range t.scheduled {
		total += count
	}
	return total < maxBackups && t.scheduled[node] < maxBackupsPerNode
}

func (t *term) countScheduled(node string, change int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scheduled[node] += change
	if t.scheduled[node] == 0 {
		delete(t.scheduled, node)
	}
}

// backUpNow backs up a claim for a user. The backup begins after the call, even if another one is running.
func (t *term) backUpNow(ctx context.Context, namespace, name string, progress progressFunc) (catalog.Backup, error) {
	v := t.State.View()
	claim := volumeutil.Claim(v, namespace, name)
	if claim == nil {
		return catalog.Backup{}, errNoClaim(namespace, name)
	}
	first, included := includedTarget(v, claim)
	if !included {
		verdict := volumebackup.Judge(claim, volumeOf(v, claim), volumebackup.Settings{}, time.Now())
		if verdict.State == volumebackup.Restoring {
			return catalog.Backup{}, fmt.Errorf("PVC %s is still being restored; see holt volume backups -n %s", name, namespace)
		}
		return catalog.Backup{}, fmt.Errorf("PVC %s cannot be backed up: %s", name, verdict.Reason)
	}
	members := groupOf(v, t.store.Catalog.Contents(), first)
	progress(volumebackup.Progress{Step: "waiting"})
	// The namespace's turn keeps one tenant from running any number of restics.
	release, err := t.turns.take(ctx, append(members.volumes(), "namespace/"+namespace)...)
	if err != nil {
		return catalog.Backup{}, err
	}
	defer release()
	backup, err := t.backUp(ctx, members, progress)
	t.publish(ctx)
	return backup, err
}

func errNoClaim(namespace, name string) error {
	return fmt.Errorf("the namespace %s has no PVC %s; to select another namespace, use -n", namespace, name)
}

// backUp takes one backup and records the outcome. The caller must have the turn for the group's volumes.
func (t *term) backUp(ctx context.Context, members group, progress progressFunc) (catalog.Backup, error) {
	backup, err := t.takeBackup(ctx, members, progress)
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
	delays.First = min(delays.First, t.Interval)
	delays.Max = min(delays.Max, t.Interval)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, member := range members {
		if err == nil {
			delete(t.failures, member.claim.UID)
			continue
		}
		next := t.failures[member.claim.UID].next(err, delays)
		next.unprotected = cause == volumebackup.CauseUnprotected
		t.failures[member.claim.UID] = next
	}
	return backup, err
}

func causeOf(err error) volumebackup.Cause {
	if failure, ok := errors.AsType[*volumebackup.Failure](err); ok {
		return failure.Cause
	}
	return ""
}

func (t *term) takeBackup(ctx context.Context, members group, progress progressFunc) (catalog.Backup, error) {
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
		return catalog.Backup{}, err
	}
	backup, err := t.describe(members, sessions, result)
	if err != nil {
		return catalog.Backup{}, err
	}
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
		if now := volumeutil.Claim(v, namespace, member.claim.Name); now == nil || now.UID != member.claim.UID {
			return catalog.Backup{}, fmt.Errorf("PVC %s was deleted during the backup", member.claim.Name)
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
		spec := member.claim.Spec
		backup.Volumes = append(backup.Volumes, catalog.Volume{
			Name:     member.pv.Name,
			Claim:    member.claim.Name,
			ClaimUID: member.claim.UID,
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: spec.AccessModes, Resources: spec.Resources,
				StorageClassName: new(volumeutil.ClassName(member.claim)), VolumeMode: spec.VolumeMode},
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

// commit stores the snapshots, and then lists the backup. In the other order, a crash would list a backup that does not exist.
func (t *term) commit(backup *catalog.Backup, sessions map[string]*nodeSession) error {
	// A user's Ctrl-C must not leave a snapshot that is not listed, because such a snapshot is never pruned.
	ctx := t.ctx
	for _, session := range sessions {
		if err := session.Commit(ctx); err != nil {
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
