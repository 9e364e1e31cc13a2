package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/location"
)

// ErrNoKey means that a password does not open the repository.
var ErrNoKey = errors.New("the password does not open the repository")

var errNoConfig = fmt.Errorf("%w: its file config is missing", ErrDamaged)

// Exists reports whether the repository has been initialized. It fails with ErrDamaged if only its config is missing.
func (r Repository) Exists(ctx context.Context) (bool, error) {
	_, err := r.Files.Size(ctx, configType)
	if !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	for _, kind := range []string{snapshotType, indexType, dataType} {
		files, err := r.list(ctx, kind)
		if err != nil {
			return false, err
		}
		if len(files) > 0 {
			return false, errNoConfig
		}
	}
	return false, nil
}

// Init creates a repository that does not exist, and returns the name of its key file.
func (r Repository) Init(ctx context.Context, password string) (key string, err error) {
	// The key is written before the config, so a crash may have left one.
	orphans, err := r.Keys(ctx)
	if err != nil {
		return "", err
	}
	for _, name := range orphans {
		if err := r.RemoveKey(ctx, name); err != nil {
			return "", err
		}
	}
	master := cipherKeyFrom(randomBytes(cipherKeySize))
	first, err := newKey(master, password)
	if err != nil {
		return "", err
	}
	config, err := newConfig(master)
	if err != nil {
		return "", err
	}
	if err := r.StoreKey(ctx, first); err != nil {
		return "", err
	}
	return first.Name, r.Files.Write(ctx, configType, config)
}

// AddKey lets another password open the repository, and returns the name of the new key file.
func (r Repository) AddKey(ctx context.Context, credentials restic.Credentials, password string) (key string, err error) {
	added, err := r.PrepareKey(ctx, credentials, password)
	if err != nil {
		return "", err
	}
	return added.Name, r.StoreKey(ctx, added)
}

// PrepareKey returns a key file with which a password would open the repository. It changes nothing.
func (r Repository) PrepareKey(ctx context.Context, credentials restic.Credentials, password string) (NewKey, error) {
	_, master, err := r.findMasterKey(ctx, credentials)
	if err != nil {
		return NewKey{}, err
	}
	return newKey(master, password)
}

// StoreKey writes a key file and reads it back, because the caller may go on to remove the only other one.
func (r Repository) StoreKey(ctx context.Context, key NewKey) error {
	name := file{keysType, key.Name}.path()
	if err := r.Files.Write(ctx, name, key.content); err != nil {
		return err
	}
	_, err := r.readKey(ctx, key.Name)
	if errors.Is(err, errMalformedKey) {
		return &location.Error{Err: fmt.Errorf("%s differs from what was just written; check the storage at --backup-to", r.Files.Address(name))}
	}
	return err
}

// IsSlowKey reports whether opening a key file takes more work than it has to. That is true of those that restic has written.
func (r Repository) IsSlowKey(ctx context.Context, key string) (bool, error) {
	f, err := r.readKey(ctx, key)
	if errors.Is(err, errMalformedKey) {
		return false, nil // the next run of restic finds the damage
	}
	return f.N > scryptN, err
}

func (r Repository) readKey(ctx context.Context, name string) (keyFile, error) {
	if !restic.IsID(name) {
		return keyFile{}, errMalformedKey
	}
	content, err := r.Files.Read(ctx, file{keysType, name}.path(), maxSmallFileSize)
	if err != nil {
		return keyFile{}, err
	}
	return parseKeyFile(name, content)
}

// Keys returns the names of the key files.
func (r Repository) Keys(ctx context.Context) ([]string, error) {
	files, err := r.list(ctx, keysType)
	var names []string
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names, err
}

// FindKey returns the name of the key file that a password opens, or ErrNoKey.
func (r Repository) FindKey(ctx context.Context, password string) (string, error) {
	name, _, err := r.findMasterKey(ctx, restic.Credentials{Password: password})
	return name, err
}

// findMasterKey returns the key that decrypts the repository's config, and the name of the key file that holds it.
func (r Repository) findMasterKey(ctx context.Context, credentials restic.Credentials) (string, cipherKey, error) {
	config, err := r.Files.Read(ctx, configType, maxSmallFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", cipherKey{}, errNoConfig
	}
	if err != nil {
		return "", cipherKey{}, err
	}
	names, err := r.Keys(ctx)
	if err != nil {
		return "", cipherKey{}, err
	}
	if at := slices.Index(names, credentials.Key); at > 0 {
		names[0], names[at] = names[at], names[0]
	}
	failure := ErrNoKey
	for _, name := range names {
		var master cipherKey
		f, err := r.readKey(ctx, name)
		if err == nil {
			master, err = f.masterKey(credentials.Password)
		}
		switch {
		case errors.Is(err, ErrNoKey), errors.Is(err, errMalformedKey), errors.Is(err, fs.ErrNotExist):
			continue // another file may still open
		case err != nil:
			return "", cipherKey{}, err
		}
		if _, ok := master.open(config); ok {
			return name, master, nil
		}
		failure = fmt.Errorf("%w: the key %.8s does not decrypt its file config", ErrDamaged, name)
	}
	return "", cipherKey{}, failure
}

// RemoveKey deletes a key file.
func (r Repository) RemoveKey(ctx context.Context, key string) error {
	if !restic.IsID(key) {
		return fmt.Errorf("%.80q is not the name of a key file", key)
	}
	return r.Files.Delete(ctx, file{keysType, key}.path())
}
