package volumes

import (
	"context"
	"errors"
	"time"

	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// suspect has a repository verified early.
func (t *term) suspect(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.suspects[name] = true
}

// suspectIfResticFailed calls suspect if damage could explain the error, which may be nil.
func (t *term) suspectIfResticFailed(name string, err error) {
	if isDamage(repository.AsDamage(err)) {
		t.suspect(name)
	}
}

// verifyRepositories reads back the repositories that are due. That changes nothing, so backups continue meanwhile.
func (t *term) verifyRepositories(ctx context.Context) {
	contents := t.store.Catalog.Contents()
	for _, name := range contents.RepositoryNames() {
		if t.isDueForVerification(contents, name) {
			t.doChore(ctx, chore{verifying, name}, []string{deletionsIn(name)}, t.verify)
		}
	}
}

func (t *term) isDueForVerification(contents *catalog.Contents, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	record := contents.Repositories[name]
	if t.suspects[name] && record.Damage == "" && time.Since(t.verifiedEarly[name]) > t.Interval {
		return true
	}
	age := time.Since(record.Verified).Abs() // the clock may have been set back
	return t.Policy.VerifyInterval > 0 && age > t.Policy.VerifyInterval && len(contents.In(name)) > 0
}

// verify records whether a repository is intact. It fails only if it cannot find out.
func (t *term) verify(ctx context.Context, name string) error {
	if err := t.readBack(ctx, name); err != nil {
		return err // the suspicion stays, or nothing would repeat the chore
	}
	t.clearSuspicion(name)
	return nil
}

func (t *term) readBack(ctx context.Context, name string) error {
	contents := t.store.Catalog.Contents()
	if isUnused(contents, name) {
		return nil
	}
	began := time.Now().UTC()
	entries := contents.In(name)
	credentials, err := t.checkRepository(ctx, name, entries)
	if err == nil {
		err = t.store.Repository(name).Verify(ctx, credentials)
	}
	// Another export opens a repository that has only unknown keys, as after a recovery with an outdated one.
	keys := t.store.Catalog.Contents().Repositories[name].Keys
	needsOtherKey := errors.Is(err, repository.ErrNoKey) && len(keys) > 0 && len(droppedKeys(keys, t.Keys())) == len(keys)
	if isDamage(err) && !needsOtherKey {
		return t.recordDamage(ctx, name, err)
	}
	if err != nil {
		return err
	}
	return t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		r.Verified = began
		r.Damage = ""
		if len(entries) > 0 {
			r.VerifiedSequence = entries[0].Backup.Sequence
		}
	})
}

func (t *term) clearSuspicion(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.suspects[name] {
		t.verifiedEarly[name] = time.Now()
	}
	delete(t.suspects, name)
}

// checkRepository returns the credentials for a repository, provided that it has the snapshots of the entries.
func (t *term) checkRepository(ctx context.Context, name string, entries []catalog.Entry) (restic.Credentials, error) {
	var snapshots []string
	for _, entry := range entries {
		snapshots = append(snapshots, entry.Volume.Snapshot)
	}
	if err := t.store.Repository(name).CheckSnapshots(ctx, snapshots); err != nil {
		return restic.Credentials{}, err
	}
	return t.store.Credentials(ctx, name, t.Keys())
}

func (t *term) recordDamage(ctx context.Context, name string, damage error) error {
	err := t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		r.Damage = plaintext.Clip(damage.Error(), maxProblem/2, "...")
		r.Verified = time.Now().UTC()
	})
	if err == nil {
		t.Log.Error("a repository of volume backups is damaged, so the next backup begins a new one", "repository", name, "error", damage)
	}
	return err
}
