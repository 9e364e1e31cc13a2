package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// Store is the catalog and the repositories of one cluster.
type Store struct {
	Catalog *catalog.Catalog
	files   location.Location
	restic  restic.Runner
}

// NewStore returns the store in a cluster's directory. Its catalog is not loaded yet.
func NewStore(cluster location.Location, runner restic.Runner) Store {
	files := cluster.Sub(location.VolumesDir)
	return Store{Catalog: catalog.New(files), files: files, restic: runner}
}

// Repository returns the repository with a name from the catalog.
func (s Store) Repository(name string) repository.Repository {
	return repository.Repository{Files: s.files.Sub(name), Restic: s.restic}
}

// Credentials returns the first password of the ring that opens a repository. It changes nothing. If no password does, the
// error matches repository.ErrNoKey.
func (s Store) Credentials(ctx context.Context, name string, ring encryption.Ring) (restic.Credentials, error) {
	_, credentials, err := s.findCredentials(ctx, name, ring)
	return credentials, err
}

// findCredentials also returns the ID of the ring's key. It tries the key files only if the catalog knows none of the ring's keys.
func (s Store) findCredentials(ctx context.Context, name string, ring encryption.Ring) (id string, _ restic.Credentials, _ error) {
	known := s.Catalog.Contents().Repositories[name].Keys
	for _, key := range ring.Keys() {
		if file := known[key.ID]; file != "" {
			return key.ID, restic.Credentials{Password: repository.Password(key, name), Key: file}, nil
		}
	}
	for _, key := range ring.Keys() {
		password := repository.Password(key, name)
		file, err := s.Repository(name).FindKey(ctx, password)
		if !errors.Is(err, repository.ErrNoKey) {
			return key.ID, restic.Credentials{Password: password, Key: file}, err
		}
	}
	err := fmt.Errorf("%w %s", repository.ErrNoKey, name)
	if len(known) > 0 {
		err = fmt.Errorf("%w: it needs an export with the key %s", err, strings.Join(slices.Sorted(maps.Keys(known)), " or "))
	}
	return "", restic.Credentials{}, err
}
