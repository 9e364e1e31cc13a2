package sized

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/sleep"
)

// offerInterval is how often the disk and the installed programs are looked at.
const offerInterval = 10 * time.Second

// room returns the bytes that more images may take, which may be negative. step is a hundredth of the disk.
// Beside the headroom, one step stays free, so that the next log line evicts no pod.
func (m *Manager) room() (room, step int64, err error) {
	var disk unix.Statfs_t
	err = unix.Statfs(m.cfg.Dir, &disk)
	if err == unix.ENOENT {
		err = unix.Statfs(filepath.Dir(m.cfg.Dir), &disk)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("measure %s: %w", m.cfg.Dir, err)
	}
	capacity := int64(disk.Blocks) * int64(disk.Bsize)
	step = capacity / 100
	return int64(disk.Bavail)*int64(disk.Bsize) - m.cfg.Headroom(capacity) - step, step, nil
}

// checkRoom fails unless the disk has room for more bytes. They are a part of need. The text stays the same while the disk fills.
func (m *Manager) checkRoom(need, more int64) error {
	room, _, err := m.room()
	if err == nil && room < more {
		err = fmt.Errorf("the node has no room for %d MiB more above its eviction threshold; free space in %s", need>>20, m.cfg.Dir)
	}
	return err
}

// keepOffer writes the Node's offer whenever it is wrong. It begins when a server has listed the records, which an older server never does.
func (m *Manager) keepOffer(ctx context.Context) {
	if !client.AwaitAll(ctx, m.cfg.Synced) {
		return
	}
	m.mu.Lock()
	for _, v := range m.volumes {
		v.wake.raise() // some may have no record
	}
	m.mu.Unlock()
	retry := backoff.Policy{First: firstRetry, Max: offerInterval}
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
			m.cfg.Log.Warn("the node's offer of disk images is not written; it is tried again", "error", err)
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

func (m *Manager) offer(oldBytes int64) (copies.Offer, error) {
	text := func(err error) string {
		if err == nil {
			return ""
		}
		return err.Error()
	}
	offer := copies.Offer{NoSized: text(cmp.Or(loop.Check(), diskimage.Check(diskimage.Ext4))), NoXFS: text(diskimage.Check(diskimage.XFS))}
	if m.cfg.NoReplicated != nil {
		offer.NoReplicated = m.cfg.NoReplicated()
	}
	if m.cfg.Mirror == nil {
		offer.NoReplicated = cmp.Or(offer.NoReplicated, errNoMirror.Error())
	}
	room, step, err := m.room()
	offer.Bytes = coarse(room+m.reserved(), oldBytes, step)
	return offer, err
}

// reserved adds up the images that have a record. The scheduler does not know of other images, so these count as any file.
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

// coarse returns a number of bytes that is at most two steps below exact. It keeps the old number as long as it can.
func coarse(exact, old, step int64) int64 {
	if old <= exact && exact <= old+2*step {
		return old
	}
	return max(exact-step, 0) &^ (1<<20 - 1)
}
