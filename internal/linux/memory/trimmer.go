package memory

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// sampleInterval is how often a Trimmer checks the heap.
	sampleInterval = time.Second
	// idleRate is the most that an idle process allocates, in bytes per second.
	idleRate = 1 << 20
	// minRefillSeconds lets a busier process count as idle too, if it would need at least this long at its current
	// allocation rate to use up the memory that could be returned.
	minRefillSeconds = 60
	// minReturn is the smallest number of bytes worth returning. It must also exceed a quarter of the live heap, because the
	// cost of a collection grows with the live heap.
	minReturn = 8 << 20
	// heavyRate is the allocation rate, in bytes per second, above which a process gets its Headroom.
	heavyRate = 8 << 20
	// headroomSeconds is how long the process then keeps its Headroom.
	headroomSeconds = 30
)

// Usage describes the heap, in bytes.
type Usage struct {
	// Allocated counts all allocations since the start.
	Allocated uint64
	// Live is what the last collection found in use.
	Live uint64
	// Held is what the process has for its heap, in use or not.
	Held uint64
}

func (u Usage) unused() uint64 { return u.Held - min(u.Held, u.Live) }

// Trimmer returns memory to the machine while the process is idle, and keeps a large heap from doubling between
// collections.
type Trimmer struct {
	Read   func() Usage
	Return func()
	// Spare sets how much the heap may grow before it is collected, in percent of what is live.
	Spare func(percent int)
	// Starting makes the first idle moment return the garbage left over from startup, however little there is.
	Starting bool
	// Headroom is the minimum number of bytes that the heap may grow between collections under heavy load.
	Headroom uint64
	// MaxHeadroom lets the Headroom grow to what the process allocates in a second, up to this many bytes. It may be zero.
	MaxHeadroom uint64
	// Burst is how many bytes the process may allocate without a collection when heavy load begins, capped at the size of
	// the live heap. Collecting a large heap slows down all requests for seconds, so it is better done once the burst is
	// over.
	Burst uint64
	// Lingers keeps the Headroom during idle moments, which would otherwise end it.
	Lingers bool
}

// New returns a Trimmer for this process's heap. If the user has set GOGC, the Trimmer leaves that setting alone.
func New() Trimmer {
	t := Trimmer{Starting: true, Read: read, Return: debug.FreeOSMemory, Spare: func(percent int) { debug.SetGCPercent(percent) }}
	if os.Getenv("GOGC") != "" {
		t.Spare = func(int) {}
	}
	return t
}

// ForProxy returns the Trimmer for a process that forwards requests. Each collection delays the requests in flight, and a
// small heap would be collected many times a second.
func ForProxy() Trimmer {
	t := New()
	t.Headroom = 32 << 20
	t.MaxHeadroom = 64 << 20
	t.Lingers = true
	return t
}

// ForServer returns the Trimmer for a server. A burst of writes may use a small part of the machine to save collections.
func ForServer() Trimmer {
	t := New()
	limit := uint64(Limit(os.DirFS("/")))
	t.Headroom = min(limit/32, 64<<20)
	t.Burst = limit / 16
	return t
}

// spared returns the GC percentage for a live heap of this size. A small heap may double, which is Go's default, but the
// part beyond that may grow by only a third. Collecting a large heap more often costs a few percent of a CPU, and saves
// hundreds of megabytes.
func spared(live uint64) int {
	const small = 256 << 20
	if live <= small {
		return 100
	}
	return int(100 * (small + (live-small)/3) / live)
}

// Run trims until ctx is done.
func (t Trimmer) Run(ctx context.Context) {
	lastAllocated := t.Read().Allocated
	percent := 100
	var gaps uint64                // bytes between live objects, which the last Return could not give back
	var allocatedBeforeLoad uint64 // the total when the heavy load began
	var peakRate uint64            // of the heavy load, in bytes per second
	idleSeconds := 0
	headroomLeft := 0 // in seconds
	for sleep.UntilBeat(ctx, sampleInterval) {
		now := t.Read()
		rate := now.Allocated - lastAllocated
		if headroomLeft == 0 {
			allocatedBeforeLoad = lastAllocated
			peakRate = 0
		}
		peakRate = max(peakRate, rate)
		headroomLeft = max(headroomLeft-1, 0)
		if t.Headroom > 0 && rate > heavyRate {
			headroomLeft = headroomSeconds
		}

		next := spared(now.Live)
		if headroomLeft > 0 {
			const smallestHeap = 4 << 20 // Go never applies the percentage to a smaller heap
			room := max(t.Headroom, min(peakRate, t.MaxHeadroom))
			burst := min(t.Burst, now.Live)
			if now.Allocated-allocatedBeforeLoad < burst {
				room = max(room, burst)
			}
			next = max(next, int(100*room/max(now.Live, smallestHeap)))
		}
		if max(next-percent, percent-next) >= 5 { // skip small changes, because each one stops the world
			percent = next
			t.Spare(percent)
		}

		idleSeconds++
		gaps = min(gaps, now.unused())
		returnable := now.unused() - gaps
		lingering := headroomLeft > 0 && t.Lingers
		busy := rate > max(idleRate, returnable/minRefillSeconds)
		if lingering || busy {
			idleSeconds = 0
		}
		lastAllocated = now.Allocated

		worthReturning := t.Starting || returnable > max(minReturn, now.Live/4)
		if idleSeconds >= 2 && worthReturning {
			t.Return()
			idleSeconds = 0
			headroomLeft = 0
			t.Starting = false
			now = t.Read()
			lastAllocated = now.Allocated
			gaps = now.unused()
		}
	}
}

func read() Usage {
	samples := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) uint64 { return samples[i].Value.Uint64() }
	return Usage{Allocated: value(0), Live: value(1), Held: value(2) + value(3) + value(4)}
}
