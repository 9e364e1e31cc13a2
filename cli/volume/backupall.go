package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// maxParallelBackups is how many backups BackupAll asks for at once. A small backup mostly waits, for restic's lock and the disk.
const maxParallelBackups = 5

// BackupAll is like Backup for each claim of a namespace, or of the cluster, that is not excluded. It continues after a
// failure, and returns the backups that it has taken along with all errors.
func (c Cluster) BackupAll(ctx context.Context, namespace string) ([]holtapi.BackedUpClaim, error) {
	all, err := c.Backups(ctx, namespace, "")
	if err != nil {
		return nil, err
	}
	// The leader backs up the claims of a pod together, so asking for two of them at once would pause the pod twice. Only the last
	// backup shows which claims those are.
	var withoutBackup []holtapi.BackedUpClaim
	byLastBackup := map[string][]holtapi.BackedUpClaim{}
	for _, claim := range all {
		switch {
		case claim.Protection == nil || claim.Protection.State == volumebackup.Excluded:
		case len(claim.Backups) == 0:
			withoutBackup = append(withoutBackup, claim)
		default:
			last := claim.Backups[0].ID
			byLastBackup[last] = append(byLastBackup[last], claim)
		}
	}
	results := &backupResults{}
	c.backUpInTurn(ctx, withoutBackup, results)
	var running errgroup.Group
	running.SetLimit(maxParallelBackups)
	for _, related := range byLastBackup {
		running.Go(func() error {
			c.backUpInTurn(ctx, related, results)
			return nil
		})
	}
	_ = running.Wait() // the errors are in the results
	slices.SortStableFunc(results.taken, compareClaims)
	if ctx.Err() != nil {
		return results.taken, errors.Join(results.errs, errors.New("interrupted"))
	}
	return results.taken, errors.Join(results.errs, c.backUpState(ctx))
}

func compareClaims(a, b holtapi.BackedUpClaim) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// backUpInTurn skips the claims that have been backed up along with another one.
func (c Cluster) backUpInTurn(ctx context.Context, claims []holtapi.BackedUpClaim, results *backupResults) {
	for _, claim := range claims {
		if ctx.Err() != nil || results.has(claim) {
			continue
		}
		taken, err := c.backUpClaim(ctx, claim.Namespace, claim.Name)
		results.mu.Lock()
		results.taken = append(results.taken, taken...)
		if err != nil && ctx.Err() == nil {
			results.errs = errors.Join(results.errs, fmt.Errorf("%s/%s: %w", claim.Namespace, claim.Name, err))
		}
		results.mu.Unlock()
	}
}

type backupResults struct {
	mu    sync.Mutex // guards the rest
	taken []holtapi.BackedUpClaim
	errs  error
}

func (r *backupResults) has(claim holtapi.BackedUpClaim) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.taken, func(other holtapi.BackedUpClaim) bool { return compareClaims(claim, other) == 0 })
}
