package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/holt-project/holt/internal/restic"
)

// ErrNoKey means that a password does not open the repository.
var ErrNoKey = errors.New("the password does not open the repository")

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
			return false, fmt.Errorf("%w: its file config is missing", ErrDamaged)
		}
	}
	return false, nil
}

// Init creates a repository that does not exist, and returns the name of its key file.
func (r Repository) Init(ctx context.Context, password string) (key string, err error) {
	// restic writes the key before the config, and refuses to continue after a crash between the two.
	orphans, err := r.Keys(ctx)
	if err != nil {
		return "", err
	}
	for _, name := range orphans {
		if err := r.RemoveKey(ctx, name); err != nil {
			return "", err
		}
	}
	return r.writeKey(ctx, restic.Command{Args: []string{"init", "--repository-version", "2"}, Credentials: restic.Credentials{Password: password}})
}

// AddKey lets another password open the repository, and returns the name of the new key file.
func (r Repository) AddKey(ctx context.Context, credentials restic.Credentials, password string) (key string, err error) {
	if err := r.Unlock(ctx, credentials); err != nil {
		return "", err
	}
	return r.writeKey(ctx, restic.Command{Args: []string{"key", "add"}, Credentials: credentials, Stdin: strings.NewReader(password + "\n")})
}

func (r Repository) writeKey(ctx context.Context, command restic.Command) (string, error) {
	session := r.NewSession(Manage)
	if err := r.run(ctx, session, command); err != nil {
		return "", err
	}
	return session.key, nil // the session is over, so this needs no lock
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
	var out bytes.Buffer
	command := restic.Command{Args: []string{"key", "list", "--no-lock"}, Credentials: restic.Credentials{Password: password}, Stdout: &out}
	err := r.run(ctx, r.NewSession(Read), command)
	if exit, ok := errors.AsType[*restic.ExitError](err); ok && exit.Code == restic.ExitWrongPassword {
		return "", ErrNoKey
	}
	if err != nil {
		return "", AsDamage(err)
	}
	var listed []struct {
		Current bool   `json:"current"`
		ID      string `json:"id"` // some versions of restic print only the start
	}
	if err := json.Unmarshal(out.Bytes(), &listed); err != nil {
		return "", fmt.Errorf("parse the output of restic key list: %w", err)
	}
	names, err := r.Keys(ctx)
	if err != nil {
		return "", err
	}
	for _, key := range listed {
		for _, name := range names {
			if key.Current && strings.HasPrefix(name, key.ID) {
				return name, nil
			}
		}
	}
	return "", errors.New("restic key list does not show the key that it has used")
}

// RemoveKey deletes a key file.
func (r Repository) RemoveKey(ctx context.Context, key string) error {
	if !restic.IsID(key) {
		return fmt.Errorf("%.80q is not the name of a key file", key)
	}
	return r.Files.Delete(ctx, file{keysType, key}.path())
}
