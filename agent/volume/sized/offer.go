package sized

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/sleep"
)

// offerInterval is how often the free space and the installed programs are checked. The result is the node's offer: an
// annotation that tells the scheduler which disk images the node can take.
const offerInterval = 10 * time.Second

// room returns the datadir.Room for more images. Their directory need not exist yet.
func (m *Manager) room() (room, step int64, err error) {
	room, step, err = datadir.Room(m.cfg.Dir, m.cfg.Headroom)
	if errors.Is(err, unix.ENOENT) {
		return datadir.Room(filepath.Dir(m.cfg.Dir), m.cfg.Headroom)
	}
	return room, step, err
}

// ensureRoom fails unless the disk has room for the part of an allocation that is not reserved yet. It takes the room from
// the trash if that is both necessary and enough. The error quotes only the total, so that its text does not change while
// the disk fills up.
func (m *Manager) ensureRoom(ctx context.Context, total, unreserved int64) error {
	room, _, err := m.room()
	if err != nil {
		return err
	}
	if room < unreserved && room+m.cfg.Trash.Bytes(m.cfg.Dir) >= unreserved {
		m.cfg.Trash.MakeRoom(ctx, m.cfg.Dir, func() bool {
			room, _, err = m.room()
			return err != nil || room >= unreserved
		})
	}
	if err != nil {
		return err
	}
	if room < unreserved {
		return fmt.Errorf("the node cannot allocate another %d MiB without crossing its eviction threshold; free up space in %s", total>>20, m.cfg.Dir)
	}
	return nil
}

// keepOffer updates the Node's offer whenever it is out of date. It starts once a server has listed the records.
func (m *Manager) keepOffer(ctx context.Context) {
	if !client.AwaitAll(ctx, m.cfg.Synced) { // false only if ctx is done
		return
	}
	m.mu.Lock()
	for _, v := range m.volumes {
		v.wake.raise() // some may have no record
	}
	m.mu.Unlock()
	retry := backoff.Policy{First: minRetryDelay, Max: offerInterval}
	var delay time.Duration
	for ctx.Err() == nil {
		err := m.writeOffer(ctx)
		if err == nil {
			delay = 0
			sleep.OrWake(ctx, offerInterval, m.resized)
			continue
		}
		delay = retry.Next(delay)
		// Warn once per series of failures, just before the delay reaches its maximum.
		if delay < retry.Max && retry.Next(delay) == retry.Max {
			m.cfg.Log.Warn("cannot publish the node's capacity for disk images; will retry", "error", err)
		}
		sleep.OrWake(ctx, delay, m.resized)
	}
}

func (m *Manager) writeOffer(ctx context.Context) error {
	node := m.cfg.Cached()
	if node == nil {
		return errPending
	}
	old := copies.OfferOf(node)
	offer, err := m.offer(old.Bytes)
	if err != nil || offer == old {
		return err
	}
	text, err := json.Marshal(offer)
	if err != nil {
		return err
	}
	return m.cfg.API.Annotate(ctx, copies.OfferAnnotation, string(text))
}

// offer computes the node's offer. oldBytes is the capacity in the previous one.
func (m *Manager) offer(oldBytes int64) (copies.Offer, error) {
	text := func(err error) string {
		if err == nil {
			return ""
		}
		return err.Error()
	}
	// A failed check is not an error of this function. Its text tells the servers why the node lacks the feature.
	sizedErr := loop.Check()
	if sizedErr == nil {
		sizedErr = diskimage.Check(diskimage.Ext4)
	}
	xfsErr := diskimage.Check(diskimage.XFS)
	offer := copies.Offer{NoSized: text(sizedErr), NoXFS: text(xfsErr)}
	if m.cfg.NoReplicated != nil {
		offer.NoReplicated = m.cfg.NoReplicated()
	}
	if m.cfg.Mirror == nil {
		offer.NoReplicated = cmp.Or(offer.NoReplicated, errNoReplication.Error())
	}
	room, step, err := m.room()
	if err != nil {
		return copies.Offer{}, err
	}
	// reserved counts an image that it cannot examine as 0 bytes, which only makes the offer smaller.
	offer.Bytes = coarse(room+m.reserved()+m.cfg.Trash.Bytes(m.cfg.Dir), oldBytes, step)
	return offer, nil
}

// reserved returns the space taken by the images that have a record. The scheduler does not know about other images, so
// they count as ordinary files.
func (m *Manager) reserved() (bytes int64) {
	var images []string
	m.mu.Lock()
	for _, v := range m.volumes {
		if m.own(v.record) != nil {
			images = append(images, v.image)
		}
	}
	m.mu.Unlock()
	for _, image := range images {
		bytes += max(diskimage.Reserved(image), diskimage.Reserved(image+datadir.HalfSuffix))
	}
	return bytes
}

// coarse rounds exact down by at most two steps. It returns the old value for as long as possible, so that the Node is
// rarely updated.
func coarse(exact, old, step int64) int64 {
	if old <= exact && exact <= old+2*step {
		return old
	}
	return max(exact-step, 0) &^ (1<<20 - 1)
}
