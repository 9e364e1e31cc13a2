package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// expiryInterval is how often the leader looks for expired backups, unless the interval of the backups is shorter.
	expiryInterval = 10 * time.Minute
	// intervalsPerPrune has a repository pruned once a day by default. A prune reads all of its indexes and directories.
	intervalsPerPrune = 4
	// maxExpired is how many expired snapshots make a prune due at once, before their list outgrows its file.
	maxExpired = 1000
)

// keepPruning tries the prunes that are due at every tick. At a longer interval, it could meet a running backup every time.
// Expiries happen in between, because a prune clears the list that they add to.
func (t *term) keepPruning(ctx context.Context) {
	lastExpiry := time.Now()
	t.repeat(ctx, func(ctx context.Context) {
		if time.Since(lastExpiry) >= min(expiryInterval, t.Interval) {
			lastExpiry = time.Now()
			if err := t.expireBackups(ctx); err != nil && ctx.Err() == nil {
				t.Log.Warn("cannot remove the expired backups of volumes; will retry", "error", err)
			}
		}
		t.pruneRepositories(ctx)
	})
}

func (t *term) pruneRepositories(ctx context.Context) {
	t.pruneLeftovers(ctx)
	contents := t.store.Catalog.Contents()
	for _, name := range contents.RepositoryNames() {
		record := contents.Repositories[name]
		volume := catalog.VolumeOf(name)
		// If a volume was deleted before its first backup had finished, nothing in its repository ever expires.
		isAbandoned := len(contents.In(name)) == 0 && len(contents.Of(volume)) == 0 && !isInUse(t.State.View(), volume)
		hasGarbage := len(record.Expired) > 0 || isAbandoned
		if hasGarbage && time.Since(record.Pruned).Abs() > intervalsPerPrune*t.Interval || len(record.Expired) > maxExpired {
			t.doChore(ctx, chore{pruning, name}, []string{volume, deletionsIn(name)}, t.prune)
		}
	}
}

// expireBackups takes the backups that the policy no longer keeps off the list. Their data stays until the next prune.
func (t *term) expireBackups(ctx context.Context) error {
	states, err := backup.ListStored(ctx, t.Location)
	if err != nil {
		return err
	}
	v := t.State.View()
	r := retention{policy: t.Policy, now: time.Now(), pinned: t.awaitedBackups(v), inUse: func(volume string) bool { return isInUse(v, volume) }}
	for _, state := range states {
		r.states = append(r.states, state.Created)
	}
	if err := t.expirePoints(ctx, v, r); err != nil {
		return err
	}
	for _, expired := range r.expired(t.store.Catalog.Contents()) {
		for _, volume := range expired.Volumes {
			if err := t.noteExpired(ctx, volume.Repository, volume.Snapshot); err != nil {
				return err
			}
		}
		if err := t.store.Catalog.Remove(ctx, expired.ID); err != nil {
			return err
		}
	}
	return nil
}

// noteExpired must be called before the snapshot leaves the list, because one that is neither listed nor noted is never pruned.
func (t *term) noteExpired(ctx context.Context, repository, snapshot string) error {
	return t.store.Catalog.UpdateRepository(ctx, repository, func(r *catalog.Repository) {
		if !slices.Contains(r.Expired, snapshot) {
			r.Expired = append(r.Expired, snapshot)
		}
	})
}

// awaitedBackups returns the IDs of the backups that claims are waiting for, and may have.
func (t *term) awaitedBackups(v fsm.View) map[string]bool {
	ids := map[string]bool{}
	for claim := range claimsIn(v, "") {
		request, _ := volumebackup.RestoreOf(claim)
		entry, found := t.store.Catalog.Contents().Find(request.Backup, request.Volume)
		if found && t.mayRestore(v, claim, request, entry) {
			ids[request.Backup] = true
		}
	}
	return ids
}

func isInUse(v fsm.View, volume string) bool {
	return volumeutil.BoundClaim(v, volumeutil.Volume(v, volume)) != nil
}

// prune deletes a repository's expired snapshots and their data. It never deletes a snapshot that the catalog does not know.
func (t *term) prune(ctx context.Context, name string) error {
	contents := t.store.Catalog.Contents()
	record, exists := contents.Repositories[name]
	entries := contents.In(name)
	if !exists || record.Damage != "" && len(entries) > 0 {
		return nil // restic could delete what is still intact in a damaged repository
	}
	repo := t.store.Repository(name)
	for _, snapshot := range record.Expired {
		isListed := slices.ContainsFunc(entries, func(e catalog.Entry) bool { return e.Volume.Snapshot == snapshot })
		if isListed {
			continue // the expiry was interrupted, and the policy may have changed since
		}
		if err := repo.Forget(ctx, snapshot); err != nil {
			return err
		}
	}
	remaining, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	if len(remaining) == 0 && len(entries) == 0 {
		return t.removeRepository(ctx, name)
	}
	if record.Damage == "" && len(record.Expired) > 0 {
		if err := t.pruneData(ctx, name, entries); err != nil {
			return err
		}
	}
	return t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		r.Expired = nil
		r.Pruned = time.Now().UTC()
	})
}

func (t *term) pruneData(ctx context.Context, name string, entries []catalog.Entry) error {
	credentials, err := t.checkRepository(ctx, name, entries)
	if err == nil {
		err = t.store.Repository(name).Prune(ctx, credentials)
	}
	t.suspectIfResticFailed(name, err)
	return err
}

// removeRepository deletes a repository along with the backups in it. The caller must have the volume's turn.
func (t *term) removeRepository(ctx context.Context, name string) error {
	for _, entry := range t.store.Catalog.Contents().In(name) {
		var err error
		if _, isPoint := t.store.Catalog.Contents().Points[entry.Backup.ID]; isPoint {
			err = t.store.Catalog.RemovePoint(ctx, entry.Backup.ID)
		} else {
			err = t.store.Catalog.RemoveFrom(ctx, entry.Backup.ID, name)
		}
		if err != nil {
			return err
		}
	}
	// If the deletion is interrupted, no backup may go into what is left.
	err := t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		r.Damage = "its deletion was interrupted"
		r.Keys = nil
	})
	if err != nil {
		return err
	}
	if err := t.store.Repository(name).Remove(ctx); err != nil {
		return err
	}
	for _, task := range tasks {
		t.clearFailure(chore{task, name})
	}
	return t.store.Catalog.RemoveRepository(ctx, name)
}

// forget deletes the repositories of a volume that are damaged, or that no claim depends on. It returns the backups that
// were in them.
func (t *term) forget(ctx context.Context, volume string) (deleted []catalog.Entry, err error) {
	// Since the last refresh, somebody may have replaced the location's content with a copy that has other backups and no damage.
	if err := t.refresh(ctx); err != nil {
		return nil, err
	}
	isOther := func(name string) bool { return catalog.VolumeOf(name) != volume }
	names := slices.DeleteFunc(t.store.Catalog.Contents().RepositoryNames(), isOther)
	if len(names) == 0 {
		return nil, fmt.Errorf("volume %s has no backups; holt volume backups CLAIM shows the names of the volumes that do", volume)
	}
	turns := []string{volume}
	for _, name := range names {
		turns = append(turns, deletionsIn(name))
	}
	release, err := t.turns.take(ctx, turns...)
	if err != nil {
		return nil, err
	}
	defer release()

	v := t.State.View()
	contents := t.store.Catalog.Contents()
	awaited := t.awaitedBackups(v)
	owners := ownersIn(v, contents)
	removed := 0
	for _, name := range names {
		entries := contents.In(name)
		isAwaited := slices.ContainsFunc(entries, func(e catalog.Entry) bool { return awaited[e.Backup.ID] })
		protectsClaim := slices.ContainsFunc(entries, func(e catalog.Entry) bool { return !e.Damaged && isIncluded(v, e.Volume.Name) })
		protectsNamespace := catalog.HoldsObjects(name) &&
			slices.ContainsFunc(entries, func(e catalog.Entry) bool { return !e.Damaged && owners[e.Backup.NamespaceUID] != "" })
		if isAwaited || protectsClaim || protectsNamespace {
			continue
		}
		if err := t.removeRepository(ctx, name); err != nil {
			return nil, err
		}
		removed++
		deleted = append(deleted, entries...)
	}
	if removed == 0 && catalog.HoldsObjects(volume) {
		return nil, fmt.Errorf("nothing was deleted, because %s holds the recovery points of a namespace that still exists", volume)
	}
	if removed == 0 {
		return nil, fmt.Errorf("nothing was deleted, because a PVC depends on the backups of volume %s; delete the PVC first, or annotate it with %s=false",
			volume, volumebackup.IncludeAnnotation)
	}
	t.publish(ctx)
	return deleted, nil
}

// isIncluded reports whether a volume belongs to a claim that has not opted out of backups.
func isIncluded(v fsm.View, volume string) bool {
	pv := volumeutil.Volume(v, volume)
	claim := volumeutil.BoundClaim(v, pv)
	if claim == nil {
		return false
	}
	state, _ := volumebackup.Exclusion(claim, pv)
	return state != volumebackup.Excluded
}
