package memory

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// pause is how often a Trimmer looks.
	pause = time.Second
	// quiet is how many bytes a second a process allocates at most that has nothing to do.
	quiet = 1 << 20
	// lasting is for how many seconds at least what is given back must last, at the rate of now, if there is something to do.
	lasting = 60
	// worth is how many bytes there must be to give back, and at least a quarter of the live heap: collecting costs
	// as much as there is live.
	worth = 8 << 20
	// heavy is how many bytes a second a process allocates at least to get its Headroom. It keeps it for heavyFor seconds.
	heavy    = 8 << 20
	heavyFor = 30
)

// Usage is what the heap has cost and holds, in bytes.
type Usage struct {
	// Allocated counts all allocations since the start.
	Allocated uint64
	// Live is what the last collection found in use.
	Live uint64
	// Held is what the process has for its heap, in use or not.
	Held uint64
}

func (u Usage) unused() uint64 { return u.Held - min(u.Held, u.Live) }

// Trimmer gives memory back when nothing happens, and keeps a large heap from holding as much again.
type Trimmer struct {
	Read   func() Usage
	Return func()
	// Spare sets how much the heap may grow before it is collected, in percent of what is live.
	Spare func(percent int)
	// Starting makes the first quiet moment give back the garbage of the start, however little that is.
	Starting bool
	// Headroom is how many bytes the heap may grow at least between collections under heavy load.
	Headroom uint64
	// Burst is how many bytes heavy load may allocate at its beginning without a collection, if that much is live. Collecting a
	// large heap slows all requests for seconds, unless it waits for the quiet moment behind a burst.
	Burst uint64
	// Lingers keeps the Headroom through quiet moments, which otherwise end it.
	Lingers bool
}

// New makes a Trimmer of this process's heap. GOGC is its user's, if set.
func New() Trimmer {
	t := Trimmer{Starting: true, Read: read, Return: debug.FreeOSMemory, Spare: func(percent int) { debug.SetGCPercent(percent) }}
	if os.Getenv("GOGC") != "" {
		t.Spare = func(int) {}
	}
	return t
}

// ForProxy makes the Trimmer of a process that forwards requests. Each collection delays the requests in flight, and a
// small heap would be collected many times a second.
func ForProxy() Trimmer {
	t := New()
	t.Headroom = 32 << 20
	t.Lingers = true
	return t
}

// ForServer makes the Trimmer of a server. A burst of writes may use a small part of the machine to save collections.
func ForServer() Trimmer {
	t := New()
	limit := uint64(Limit(os.DirFS("/")))
	t.Headroom = min(limit/32, 64<<20)
	t.Burst = limit / 16
	return t
}

// spared is for a small heap as much again, which is Go's own, and a third of what is beyond: collecting a large heap more
// often costs some percent of a processor, and saves hundreds of megabytes.
func spared(live uint64) int {
	const small = 256 << 20
	if live <= small {
		return 100
	}
	return int(100 * (small + (live-small)/3) / live)
}

// Run trims until ctx ends.
func (t Trimmer) Run(ctx context.Context) {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	before := t.Read().Allocated
	percent := 100
	var gaps uint64       // between live objects; the last Return could not give them back
	var beforeLoad uint64 // what was allocated before the heavy load began
	for calm, loaded := 0, 0; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := t.Read()
		if loaded == 0 {
			beforeLoad = before
		}
		loaded = max(loaded-1, 0)
		if t.Headroom > 0 && now.Allocated-before > heavy {
			loaded = heavyFor
		}
		next := spared(now.Live)
		if loaded > 0 {
			const smallestHeap = 4 << 20 // Go applies the percentage to no less
			room := t.Headroom
			if burst := min(t.Burst, now.Live); now.Allocated-beforeLoad < burst {
				room = max(room, burst)
			}
			next = max(next, int(100*room/max(now.Live, smallestHeap)))
		}
		if max(next-percent, percent-next) >= 5 { // the world stops for it
			percent = next
			t.Spare(percent)
		}
		calm++
		gaps = min(gaps, now.unused())
		spare := now.unused() - gaps
		if loaded > 0 && t.Lingers || now.Allocated-before > max(quiet, spare/lasting) {
			calm = 0
		}
		before = now.Allocated
		if calm >= 2 && (t.Starting || spare > max(worth, now.Live/4)) {
			t.Return()
			calm = 0
			loaded = 0
			t.Starting = false
			now = t.Read()
			before, gaps = now.Allocated, now.unused()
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
