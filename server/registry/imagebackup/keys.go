package imagebackup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/cluster/keyring"
)

// keysCheckInterval is how often the leader checks whether the key ring has changed.
const keysCheckInterval = 2 * time.Second

// listedKeys returns the IDs of the keys that the cluster's state lists. A server's own ring may lag behind them.
func (u *Uploader) listedKeys() []string { return keyring.Listed(u.Replica.Store.View()).IDs() }

// knownKeys returns the IDs of the keys that are in the ring or listed. All others have been dropped.
func (u *Uploader) knownKeys() []string { return slices.Concat(u.Ring().IDs(), u.listedKeys()) }

// currentRing returns this server's ring without the keys that the cluster has dropped.
func (u *Uploader) currentRing() encryption.Ring {
	ring := u.Ring()
	current := ring.Only(u.listedKeys()...)
	if current.Primary() == "" {
		return ring
	}
	return current
}

// followKeys updates the wrappings whenever the keys change, until ctx ends.
func (u *Uploader) followKeys(ctx context.Context) {
	var done []string
	for ctx.Err() == nil {
		wait := keysCheckInterval
		keys := u.knownKeys()
		if !slices.Equal(keys, done) {
			err := u.updateWrappings(ctx)
			u.recordResult(ctx, &u.keysFailure, "could not update the keys of the backed-up images; retrying", err)
			if err == nil {
				done = keys
			} else {
				wait = u.roundInterval()
			}
		}
		sleep.For(ctx, wait)
	}
}

// updateWrappings adds the wrappings for new keys, and then removes those for dropped keys.
func (u *Uploader) updateWrappings(ctx context.Context) error {
	d, err := u.openAndWrap(ctx)
	if err != nil {
		return err
	}
	// Linearize after listing the directory. Otherwise a deposed leader would take its successor's new key for a dropped one.
	if err := u.Replica.Linearize(ctx); err != nil {
		return err
	}
	return d.removeWrappingsExcept(ctx, u.knownKeys())
}

// openAndWrap lists the directory, and lets each of the cluster's keys open the data keys.
func (u *Uploader) openAndWrap(ctx context.Context) (*directory, error) {
	d, err := openDirectory(ctx, u.Dir, u.Ring())
	if err != nil {
		return nil, err
	}
	return d, d.wrapKeys(ctx, u.currentRing())
}

// writingKey returns the data key for new files, and creates one if the directory has none that the cluster can open.
func (u *Uploader) writingKey(ctx context.Context, d *directory) (encryption.Ring, error) {
	if err := u.changingKeys.Acquire(ctx, 1); err != nil {
		return encryption.Ring{}, err
	}
	defer u.changingKeys.Release(1)
	return d.writingKey(ctx, u.currentRing())
}

// ReleaseKey returns nil once the images can be opened without the ring's key id. It writes the missing wrappings at once. A
// nil Uploader does nothing.
func (u *Uploader) ReleaseKey(ctx context.Context, id string) error {
	if u == nil {
		return nil
	}
	if err := u.changingKeys.Acquire(ctx, 1); err != nil {
		return err
	}
	defer u.changingKeys.Release(1)
	ring := u.currentRing()
	d, err := openDirectory(ctx, u.Dir, u.Ring())
	if err == nil {
		err = d.wrapKeys(ctx, ring)
	}
	if err != nil {
		return fmt.Errorf("update the keys of the pushed images in %s: %w", u.Dir, err)
	}
	if len(d.dataKeys) > 0 && slices.Equal(ring.IDs(), []string{id}) {
		return fmt.Errorf("the pushed images in %s have no other key than %s: create one with holt keys rotate", u.Dir, id)
	}
	return nil
}
