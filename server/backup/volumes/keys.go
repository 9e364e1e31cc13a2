package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// maxListings is how many repositories ReleaseKey looks at at once.
const maxListings = 16

// ErrKeyPending means that a key can be dropped as soon as the leader has given every repository another password.
var ErrKeyPending = errors.New("the backups of volumes are being given another key")

// prepareRepository returns the repository for a volume's next backup, and the primary key's credentials for it. It moves on
// to a new repository if the present one is damaged, because restic would reuse the damaged data in each new backup.
func (t *term) prepareRepository(ctx context.Context, volume string) (string, restic.Credentials, error) {
	for {
		name := currentRepository(t.store.Catalog.Contents(), volume)
		credentials, err := t.ensureRepository(ctx, name)
		if err == nil {
			return name, credentials, t.store.Repository(name).Unlock(ctx, credentials)
		}
		if !isDamage(err) {
			return "", restic.Credentials{}, err
		}
		if err := t.recordDamage(ctx, name, err); err != nil {
			return "", restic.Credentials{}, err
		}
	}
}

func currentRepository(contents *catalog.Contents, volume string) string {
	if last, ok := contents.LastGood(volume); ok && catalog.VolumeOf(last.Volume.Repository) == volume {
		return last.Volume.Repository
	}
	for n := 1; ; n++ {
		if name := catalog.RepositoryName(volume, n); contents.Repositories[name].Damage == "" {
			return name
		}
	}
}

// isDamage also covers a repository that no key opens, because that is just as useless.
func isDamage(err error) bool {
	return errors.Is(err, repository.ErrDamaged) || errors.Is(err, repository.ErrNoKey)
}

// ensureRepository creates the repository if necessary, and returns the primary key's credentials for it.
func (t *term) ensureRepository(ctx context.Context, name string) (restic.Credentials, error) {
	repo := t.store.Repository(name)
	exists, err := repo.Exists(ctx)
	switch {
	case err != nil:
		return restic.Credentials{}, err
	case exists:
		return t.ensurePrimaryKey(ctx, name)
	case len(t.store.Catalog.Contents().In(name)) > 0:
		return restic.Credentials{}, fmt.Errorf("%w: all of its files are missing", repository.ErrDamaged)
	}
	// The record comes first, so that no repository is ever unknown to holt keys drop.
	if err := t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) { clear(r.Keys) }); err != nil {
		return restic.Credentials{}, err
	}
	primary := t.Keys().Keys()[0]
	if t.SealKeys != nil { // no other key will open this repository
		if err := t.SealKeys(ctx); err != nil {
			return restic.Credentials{}, err
		}
	}
	credentials := restic.Credentials{Password: repository.Password(primary, name)}
	credentials.Key, err = repo.Init(ctx, credentials.Password)
	if err != nil {
		return restic.Credentials{}, err
	}
	return credentials, t.recordKey(ctx, name, primary.ID, credentials.Key)
}

// ensurePrimaryKey lets the primary key's password open an existing repository.
func (t *term) ensurePrimaryKey(ctx context.Context, name string) (restic.Credentials, error) {
	ring := t.Keys()
	primary := ring.Keys()[0]
	repo := t.store.Repository(name)
	if err := t.forgetLostKeys(ctx, name); err != nil {
		return restic.Credentials{}, err
	}
	known := t.store.Catalog.Contents().Repositories[name].Keys
	credentials := restic.Credentials{Password: repository.Password(primary, name), Key: known[primary.ID]}
	if credentials.Key != "" {
		return t.replaceSlowKey(ctx, name, primary.ID, credentials)
	}
	id, existing, err := t.store.findCredentials(ctx, name, ring)
	if err != nil {
		return restic.Credentials{}, err
	}
	if known[id] == "" {
		if err := t.recordKey(ctx, name, id, existing.Key); err != nil {
			return restic.Credentials{}, err
		}
	}
	if id == primary.ID {
		return existing, nil
	}
	credentials.Key, err = t.findUnrecordedKey(ctx, name, credentials.Password)
	if errors.Is(err, repository.ErrNoKey) {
		credentials.Key, err = repo.AddKey(ctx, existing, credentials.Password)
	}
	if err != nil {
		return restic.Credentials{}, err
	}
	return credentials, t.recordKey(ctx, name, primary.ID, credentials.Key)
}

// findUnrecordedKey finds the key file that a crash has kept from being recorded, because a second copy of it would never be
// removed. It searches only if there is such a file, because trying a key file that restic has written takes half a second.
func (t *term) findUnrecordedKey(ctx context.Context, name, password string) (string, error) {
	repo := t.store.Repository(name)
	files, err := repo.Keys(ctx)
	if err != nil {
		return "", err
	}
	if len(files) <= len(t.store.Catalog.Contents().Repositories[name].Keys) {
		return "", repository.ErrNoKey
	}
	return repo.FindKey(ctx, password)
}

// forgetLostKeys takes the keys whose files are gone out of a repository's record, so that nothing relies on them.
func (t *term) forgetLostKeys(ctx context.Context, name string) error {
	// The record is read first, or a key that is added meanwhile would count as lost.
	lost := slices.Collect(maps.Values(t.store.Catalog.Contents().Repositories[name].Keys))
	files, err := t.store.Repository(name).Keys(ctx)
	if err != nil {
		return err
	}
	lost = slices.DeleteFunc(lost, func(file string) bool { return slices.Contains(files, file) })
	if len(lost) == 0 {
		return nil
	}
	return t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		maps.DeleteFunc(r.Keys, func(_, file string) bool { return slices.Contains(lost, file) })
	})
}

func (t *term) recordKey(ctx context.Context, name, id, file string) error {
	return t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		delete(r.Keys, unusedKeyID(file)) // or updateKeys would remove a file that is needed again
		r.Keys[id] = file
	})
}

// updateKeys gives each repository the password of the primary key, and removes the passwords of dropped keys. The passwords
// of the other keys stay, so an export from before a rotation still opens the newest backups.
func (t *term) updateKeys(ctx context.Context) {
	ring := t.Keys()
	contents := t.store.Catalog.Contents()
	for _, name := range contents.RepositoryNames() {
		known := contents.Repositories[name].Keys
		isUpToDate := known[ring.Primary()] != "" && len(droppedKeys(known, ring)) == 0
		if isUpToDate || isUnused(contents, name) {
			t.clearFailure(chore{updatingKeys, name}) // a backup may have added the key
			continue
		}
		t.doChore(ctx, chore{updatingKeys, name}, []string{catalog.VolumeOf(name)}, t.updateKeysOf)
	}
}

// isUnused reports whether a repository has neither a backup nor a password, because its creation was interrupted.
func isUnused(contents *catalog.Contents, name string) bool {
	return len(contents.In(name)) == 0 && len(contents.Repositories[name].Keys) == 0
}

func droppedKeys(known map[string]string, ring encryption.Ring) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(known)), ring.Has)
}

func (t *term) updateKeysOf(ctx context.Context, name string) error {
	if isUnused(t.store.Catalog.Contents(), name) {
		return nil // it was deleted while this waited
	}
	if _, err := t.ensurePrimaryKey(ctx, name); err != nil {
		t.suspectIfResticFailed(name, err)
		return err
	}
	known := t.store.Catalog.Contents().Repositories[name].Keys
	for _, id := range droppedKeys(known, t.Keys()) {
		if err := t.store.Repository(name).RemoveKey(ctx, known[id]); err != nil {
			return err
		}
		if err := t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) { delete(r.Keys, id) }); err != nil {
			return err
		}
	}
	return nil
}

// ReleaseKey returns nil if every repository opens with another key than id. It must be called on the leader, and fails with
// ErrKeyPending if that is only a matter of time.
func (s *Service) ReleaseKey(ctx context.Context, id string) error {
	t := s.term.Load()
	if _, configured := settingsIn(s.State.View()); s.Address == "" && !configured {
		return nil
	}
	if s.Address == "" {
		return s.errOff()
	}
	if t == nil {
		return fmt.Errorf("%w: %w", ErrKeyPending, errNotLoaded)
	}
	if err := t.refresh(ctx); err != nil {
		return err
	}

	if err := t.checkOtherKeys(id); err != nil {
		return err
	}
	// Dropping the key cannot be undone, so do not take the catalog's word for the files of the other keys.
	listings, ctx := errgroup.WithContext(ctx)
	listings.SetLimit(maxListings)
	for _, name := range t.store.Catalog.Contents().RepositoryNames() {
		listings.Go(func() error { return t.forgetLostKeys(ctx, name) })
	}
	if err := listings.Wait(); err != nil {
		return fmt.Errorf("check the keys of the backups of volumes: %w", err)
	}
	return t.checkOtherKeys(id)
}

// checkOtherKeys returns nil if the catalog has another key than id for every repository.
func (t *term) checkOtherKeys(id string) error {
	remaining := slices.DeleteFunc(t.Keys().IDs(), func(other string) bool { return other == id })
	contents := t.store.Catalog.Contents()
	pending := 0
	for _, name := range contents.RepositoryNames() {
		record := contents.Repositories[name]
		if isUnused(contents, name) || slices.ContainsFunc(remaining, func(other string) bool { return record.Keys[other] != "" }) {
			continue
		}
		last, failed := t.lastFailure(chore{updatingKeys, name})
		switch {
		case !failed:
			pending++
		case record.Damage != "":
			return fmt.Errorf("the damaged repository %s opens with no other key (%s); to delete it, run: holt volume forget %s",
				name, last.message, catalog.VolumeOf(name))
		default:
			return fmt.Errorf("the repository %s opens with no other key yet, and the leader keeps trying to add one: %s", name, last.messageForAdmin())
		}
	}
	if pending > 0 {
		return fmt.Errorf("%w (repositories left: %d)", ErrKeyPending, pending)
	}
	return nil
}
