package repository

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/location"
)

// ErrDamaged is wrapped by the errors that mean that files of the repository are missing or corrupt.
var ErrDamaged = errors.New("the repository is damaged")

// Repository is one restic repository.
type Repository struct {
	Files  location.Location
	Restic restic.Runner
}

// run runs restic in a session. If the location has failed, it returns that error instead of restic's.
func (r Repository) run(ctx context.Context, session *Session, command restic.Command) error {
	command.Repository = session
	_, err := r.Restic.Run(ctx, command)
	if failure := session.Failure(); err != nil && failure != nil {
		return failure
	}
	return err
}

// AsDamage wraps ErrDamaged around the failure of a command that only reads the repository, unless restic was killed.
func AsDamage(err error) error {
	exit, ok := errors.AsType[*restic.ExitError](err)
	damageCodes := []int{restic.ExitFailed, restic.ExitNoRepository, restic.ExitWrongPassword}
	if ok && slices.Contains(damageCodes, exit.Code) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// Snapshots returns the IDs of the snapshots.
func (r Repository) Snapshots(ctx context.Context) ([]string, error) {
	files, err := r.list(ctx, snapshotType)
	var ids []string
	for _, f := range files {
		ids = append(ids, f.Name)
	}
	return ids, err
}

// CheckSnapshots fails with ErrDamaged unless all of the given snapshots exist.
func (r Repository) CheckSnapshots(ctx context.Context, snapshots []string) error {
	present, err := r.Snapshots(ctx)
	if err != nil {
		return err
	}
	for _, id := range snapshots {
		if !slices.Contains(present, id) {
			return fmt.Errorf("%w: the snapshot %.8s is missing", ErrDamaged, id)
		}
	}
	return nil
}

// Verify reads all data back, and checks that it is intact.
func (r Repository) Verify(ctx context.Context, credentials restic.Credentials) error {
	// Without a cache, restic writes nothing, so a full disk on this server cannot be mistaken for damage.
	command := restic.Command{Args: []string{"check", "--read-data", "--no-lock", "--no-cache"}, Credentials: credentials}
	return AsDamage(r.run(ctx, r.NewSession(Read), command))
}

// Dump writes a file of a snapshot to out, or a directory as a tar archive. restic verifies each part before it writes it.
func (r Repository) Dump(ctx context.Context, credentials restic.Credentials, snapshot, name string, out io.Writer) error {
	command := restic.Command{Args: []string{"dump", "--no-lock", snapshot, "/" + name}, Credentials: credentials, Stdout: out}
	return r.run(ctx, r.NewSession(Read), command)
}

// Forget deletes a snapshot. Its data stays until Prune.
func (r Repository) Forget(ctx context.Context, snapshot string) error {
	return r.Files.Delete(ctx, file{snapshotType, snapshot}.path())
}

// Prune removes the data that no snapshot uses, and the files that a crash has left half-written.
func (r Repository) Prune(ctx context.Context, credentials restic.Credentials) error {
	if err := r.Unlock(ctx, credentials); err != nil {
		return err
	}
	if err := r.verifyDuplicates(ctx, credentials); err != nil {
		return err
	}
	if err := r.run(ctx, r.NewSession(Manage), restic.Command{Args: []string{"prune"}, Credentials: credentials}); err != nil {
		return err
	}
	if !r.Files.IsDirectory() {
		return nil
	}
	return r.deleteFiles(ctx, location.IsPartial)
}

// Remove deletes the whole repository. It can be repeated after an interruption.
func (r Repository) Remove(ctx context.Context) error {
	return r.deleteFiles(ctx, func(string) bool { return true })
}

func (r Repository) deleteFiles(ctx context.Context, selected func(name string) bool) error {
	files, err := r.Files.List(ctx)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !selected(f.Key) {
			continue
		}
		if err := r.Files.Delete(ctx, f.Key); err != nil {
			return err
		}
	}
	return nil
}
