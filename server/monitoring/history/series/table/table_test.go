package table_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
)

// fixture has a virtual clock.
type fixture struct {
	*table.Table
	now time.Time
}

func newFixture() *fixture {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &fixture{table.New(now), now}
}

// batch is a number of subjects.
type batch struct {
	kind, namespace string
	first, count    int
}

func (b batch) name(i int) string {
	return fmt.Sprintf("%s/%s/a-name-of-the-usual-length-%d", b.kind, b.namespace, b.first+i)
}

// round adds 1 to each subject.
func (f *fixture) round(span time.Duration, batches ...batch) {
	f.now = f.now.Add(span)
	f.Begin(f.now, func(string) types.UID { return "" })
	for _, b := range batches {
		for i := range b.count {
			f.Add(table.Subject{Name: b.name(i), Object: fsm.Key{Namespace: b.namespace, Name: b.name(i)}}, table.Part{Values: [3]float64{1}})
		}
	}
	f.End(f.now.Add(-span), f.now, true)
}

func (f *fixture) read(name string, over table.Range) []table.Series {
	return f.Read(name, over, f.now.Add(-time.Second), func(fsm.Key, types.UID) bool { return true })
}

// expect counts the subjects that have a value for each of the last steps.
func (f *fixture) expect(t *testing.T, b batch, over table.Range, steps, least, most int) {
	t.Helper()
	n := 0
	for i := range b.count {
		all := f.read(b.name(i), over)
		whole := all != nil
		for step := range steps {
			whole = whole && all[0].Values[over.Steps-1-step] == 1
		}
		if whole {
			n++
		}
	}
	if n < least || n > most {
		t.Errorf("%v: %d subjects have their series, want %d to %d", b, n, least, most)
	}
}

func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func (f *fixture) expectSize(t *testing.T, heapBefore, most int) {
	t.Helper()
	memory := heap() - heapBefore
	var file bytes.Buffer
	testkit.Must(t, f.Encode(&file))
	t.Logf("%d KiB of memory, %d KiB encoded", memory>>10, file.Len()>>10)
	if max(memory, file.Len()) > most {
		t.Errorf("the bound is %d KiB", most>>10)
	}
	testkit.Must(t, newFixture().Merge(&file, f.now))
}

func TestASmallClusterTakesLittle(t *testing.T) {
	before := heap()
	f := newFixture()
	f.round(time.Minute, batch{"node", "", 0, 5}, batch{"app", "a", 0, 30}, batch{"pod", "a", 0, 100}, batch{"service", "a", 0, 30},
		batch{"site", "a", 0, 10}, batch{"route", "a", 0, 20})
	f.expectSize(t, before, 1<<20)
}

// A cluster of 20 nodes, 100 apps and 500 pods usually replaces 600 pods, 12 apps, 12 Services and 12 routes an hour.
func TestBoundsHoldAfterTenTimesTheUsualChurn(t *testing.T) {
	testkit.WithoutRace(t)
	before := heap()
	f := newFixture()
	nodes := batch{"node", "", 0, 20}
	apps := batch{"app", "shop", 0, 100}
	var pods batch
	for i := range table.Day.Steps + 24 {
		preview := fmt.Sprint("preview-", i)
		pods = batch{"pod", "shop", i * 500, 500}
		f.round(5*time.Minute, pods, batch{"app", preview, 0, 10}, batch{"service", preview, 0, 10}, batch{"route", preview, 0, 10}, nodes, apps)
	}
	f.expectSize(t, before, table.MaxBytes)
	f.expect(t, nodes, table.Day, table.Day.Steps, 20, 20)
	f.expect(t, apps, table.Day, table.Day.Steps, 100, 100)
	f.expect(t, pods, table.Hour, 5, 500, 500)
	f.now = f.now.Add(25 * time.Hour)
	f.round(time.Minute)
	f.expectSize(t, before, 1<<20)
}

func TestWhoLosesAtTheBound(t *testing.T) {
	testkit.WithoutRace(t)
	before := heap()
	f := newFixture()
	dead := batch{"app", "gone", 0, 50}
	pods := batch{"pod", "small", 0, 20_000}
	small := batch{"app", "small", 0, 100}
	large := batch{"app", "large", 0, 5000}
	late := batch{"app", "late", 0, 100}
	nodes := batch{"node", "", 0, 3000}
	f.round(time.Minute, dead, pods, small)
	f.expectSize(t, before, table.MaxBytes)
	f.expect(t, pods, table.Hour, 1, 8000, 10_000)
	f.round(time.Minute, pods, small)
	for range 4 {
		f.round(time.Minute, pods, large, nodes, late, small)
	}
	f.expectSize(t, before, table.MaxBytes)
	f.expect(t, dead, table.Hour, 0, 0, 0)
	f.expect(t, pods, table.Hour, 0, 0, 8)
	f.expect(t, small, table.Hour, 6, 100, 100)
	f.expect(t, late, table.Hour, 3, 100, 100)
	f.expect(t, late, table.Hour, 4, 0, 0) // the first sum may lack refused parts
	f.expect(t, large, table.Hour, 4, 450, 550)
	f.expect(t, nodes, table.Hour, 3, 750, 850)
}

func FuzzMerge(f *testing.F) {
	subjects := []batch{{"pod", "a", 0, 1}, {"site", "a", 0, 1}}
	for _, b := range subjects {
		var seed bytes.Buffer
		from := newFixture()
		from.round(time.Minute, b)
		testkit.Must(f, from.Encode(&seed))
		f.Add(seed.Bytes())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		to := newFixture()
		for range 2 {
			_ = to.Merge(bytes.NewReader(data), to.now)
			to.round(time.Minute, subjects...)
		}
		_, err := json.Marshal(append(to.read(subjects[0].name(0), table.Hour), to.read(subjects[1].name(0), table.Day)...))
		testkit.Must(t, err)
	})
}
