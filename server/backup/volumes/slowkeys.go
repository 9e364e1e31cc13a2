package volumes

import (
	"context"
	"fmt"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// unusedKeyID returns the ID under which the catalog lists a key file that nothing needs. No key ring has such an ID, so
// updateKeys removes the file like that of a dropped key.
func unusedKeyID(file string) string { return fmt.Sprintf("unused-%.8s", file) }

// replaceSlowKey replaces the primary key's file if restic has written it, because each run of restic would spend half a second
// on it. The catalog lists both files for as long as they exist. Otherwise a crash could leave one that opens the repository
// even after its key has been dropped.
func (t *term) replaceSlowKey(ctx context.Context, name, keyID string, old restic.Credentials) (restic.Credentials, error) {
	repo := t.store.Repository(name)
	isSlow, err := repo.IsSlowKey(ctx, old.Key)
	if err != nil || !isSlow {
		return old, err
	}
	key, err := repo.PrepareKey(ctx, old, old.Password)
	if err != nil {
		return old, err
	}
	if err := t.recordKey(ctx, name, unusedKeyID(key.Name), key.Name); err != nil {
		return old, err
	}
	if err := repo.StoreKey(ctx, key); err != nil {
		return old, err
	}
	err = t.store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) {
		delete(r.Keys, unusedKeyID(key.Name))
		r.Keys[unusedKeyID(old.Key)] = old.Key
		r.Keys[keyID] = key.Name
	})
	return restic.Credentials{Password: old.Password, Key: key.Name}, err
}
