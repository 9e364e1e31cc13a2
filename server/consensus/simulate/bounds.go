package simulate

import (
	"io"
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// bounds are small enough for the clients' entries to reach them. A snapshot is taken after about 30 entries, and a message
// holds about 3.
var bounds = consensus.Bytes{Snapshot: 8 << 10, Trailing: 3 << 10, Message: 700}

const (
	snapshotInterval = 5 * time.Second
	// entryOverhead is what consensus counts for an entry beyond its command.
	entryOverhead = 128
)

// bytesAfter is the size of the entries after index.
func (i *image) bytesAfter(index uint64) (n int64) {
	at, _ := i.find(index + 1)
	for _, l := range i.entries[at:] {
		n += entryOverhead + int64(len(l.Data))
	}
	return n
}

// checkLogSizes checks that the logs of a calm cluster are within their limits.
func (c *cluster) checkLogSizes() {
	time.Sleep(2 * snapshotInterval)
	for _, s := range c.servers {
		var size int64
		s.platter.fault(func(p *platter) { size = p.now.bytesAfter(p.now.first()) })
		if most := bounds.Snapshot + bounds.Trailing + 4*entryOverhead; size > most { // the last entries may not be commands
			c.history.violation("%s keeps %d bytes of log, and may keep %d", s.name, size, most)
		}
	}
}

// reading is an open snapshot. Only a transfer to another server keeps a snapshot open while time passes.
type reading struct {
	io.Reader
	mount *mount
	index uint64
	since time.Time
}

// WriteTo implements io.WriterTo, which only a transfer uses. Half of the transfers take seconds, as those of a large
// state do.
func (r *reading) WriteTo(w io.Writer) (int64, error) {
	var takes time.Duration
	r.mount.fault(func(p *platter) { takes = time.Duration(p.rng.IntN(2)*p.rng.IntN(4000)) * time.Millisecond })
	time.Sleep(takes)
	return io.Copy(w, r.Reader)
}

// Close implements io.Closer.
func (r *reading) Close() error {
	r.mount.mu.Lock()
	defer r.mount.mu.Unlock()
	delete(r.mount.readings, r)
	return nil
}

// cutsTransfer reports whether deleting this prefix of the log removes entries that the receiver of a snapshot needs next,
// and returns that snapshot's index. A receiver that is too far behind does not count.
func (m *mount) cutsTransfer(from, to uint64) (index uint64, cuts bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for r := range m.readings {
		if from <= r.index && r.index < to && to < m.view.last() && time.Since(r.since) > 0 &&
			m.view.bytesAfter(r.index) <= 4*bounds.Trailing {
			return r.index, true
		}
	}
	return 0, false
}
