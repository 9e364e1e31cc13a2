package simulate

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// The kinds of writes. A schedule can crash a server during any of them.
const (
	writeEntries  = "append"
	writeCut      = "cut"
	writeTerm     = "term"
	writeVote     = "vote"
	writeSnapshot = "snapshot"
)

// platter is a server's disk. It outlives the processes that mount it, one at a time.
type platter struct {
	stored    func(logs []*raft.Log, before *raft.Log) // called for every entry that is written
	violation func(string)

	mu        sync.Mutex
	rng       *rand.Rand // guarded by mu, like the rest
	now       *image     // what a process reads
	synced    *image     // what is certain to survive a power cut
	unsynced  []change   // the changes that lead from synced to now
	snapshots []*snapshot
	slow      time.Duration // the maximum extra time that a sync takes
	stalled   time.Time     // no sync completes before this time
	failing   bool          // the next write of entries or of a vote fails
	trap      string        // the kind of write that triggers sprung
	sprung    func()        // called once when a write of that kind begins
}

const healthySync = 2 * time.Millisecond // at most

func newPlatter(rng *rand.Rand, stored func(logs []*raft.Log, before *raft.Log)) *platter {
	return &platter{stored: stored, rng: rng, now: &image{}, synced: &image{}}
}

// fault changes what the disk does next.
func (p *platter) fault(change func(*platter)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(p)
}

// wipe empties the disk.
func (p *platter) wipe() {
	p.fault(func(p *platter) {
		p.now = &image{}
		p.synced = &image{}
		p.unsynced = nil
		p.snapshots = nil
	})
}

// settle decides what becomes of a dead process's unsynced writes. After a plain crash the kernel writes all of them. After
// a power cut only a prefix survives, and a torn transaction is lost as a whole because its checksum is wrong.
func (p *platter) settle(powerCut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := len(p.unsynced)
	if powerCut {
		kept = p.rng.IntN(kept + 1)
		p.snapshots = slices.DeleteFunc(p.snapshots, func(s *snapshot) bool { return !s.synced && p.rng.IntN(2) == 0 })
	}
	for _, do := range p.unsynced[:kept] {
		do(p.synced)
	}
	for _, s := range p.snapshots {
		s.synced = true
	}
	p.now = p.synced.clone()
	p.unsynced = nil
	p.trap = ""
	p.failing = false
}

// mount is the disk as one process sees it. Once the process is dead, its remaining goroutines keep running until they
// exit, but what they write does not reach the platter.
type mount struct {
	*platter
	view     *image // guarded by mu; platter.now while the process lives
	dead     <-chan struct{}
	writer   chan struct{}     // holds one token: one transaction at a time
	readings map[*reading]bool // guarded by mu
}

func (p *platter) mount(dead <-chan struct{}) *mount {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &mount{platter: p, view: p.now, dead: dead, writer: make(chan struct{}, 1), readings: map[*reading]bool{}}
	m.writer <- struct{}{}
	return m
}

func (m *mount) isDead() bool {
	select {
	case <-m.dead:
		return true
	default:
		return false
	}
}

var errDisk = errors.New("input/output error")

// write executes a transaction and returns when it is synced.
func (m *mount) write(kind string, do change) error {
	<-m.writer
	defer func() { m.writer <- struct{}{} }()
	wait, err := m.begin(kind, do)
	if err != nil {
		return err
	}
	if kind == writeEntries && seededbugs.On(seededbugs.AckBeforeSync) {
		return nil
	}
	m.sync(wait)
	return nil
}

// begin makes the change visible, and returns how long the disk takes to sync it.
func (m *mount) begin(kind string, do change) (time.Duration, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isDead() {
		do(m.view)
		return 0, nil
	}
	if m.failing && (kind == writeEntries || kind == writeVote) {
		m.failing = false
		return 0, errDisk
	}
	m.spring(kind)
	do(m.view)
	if kind != writeCut || !seededbugs.On(seededbugs.TruncationNotSynced) {
		m.unsynced = append(m.unsynced, do)
	}
	return m.syncTime(), nil
}

// spring triggers the trap if it is set for this kind of write.
func (m *mount) spring(kind string) {
	if m.trap == kind {
		m.trap = ""
		m.sprung()
	}
}

func (m *mount) syncTime() time.Duration {
	took := healthySync/10 + time.Duration(m.rng.Int64N(int64(healthySync+m.slow)))
	return max(took, time.Until(m.stalled))
}

// sync waits until what was written before is synced.
func (m *mount) sync(wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-m.dead:
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isDead() {
		return // settle has already dealt with the unsynced writes
	}
	for _, do := range m.unsynced {
		do(m.synced)
	}
	m.unsynced = nil
}
