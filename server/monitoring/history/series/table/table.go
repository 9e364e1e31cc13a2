package table

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
)

// maxObjects bounds the objects of a subject. A site has one for each kind of route.
const maxObjects = 4

// Table holds the records.
type Table struct {
	mu sync.Mutex // guards all fields and records
	room
	round  int
	minute int64 // of the last Begin
	header header
}

// New returns an empty Table.
func New(now time.Time) *Table {
	return &Table{room: room{records: map[string]*record{}, groups: map[string]*group{}}, header: header{Version: version, Begins: now.Unix()}}
}

// Begin starts a round. It drops expired subjects, and those whose namespace has another UID now.
func (t *Table) Begin(now time.Time, namespaceUID func(name string) types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.minute = now.Unix() / 60
	for _, r := range t.records {
		if max(t.minute-r.Minute, r.Minute-t.minute) > r.shape.minutes() || namespaceUID(r.namespace()) != r.NamespaceUID {
			t.remove(r)
		}
	}
	t.rank(t.round)
	t.round++
}

// Add adds parts to a subject's sum. Without parts it only keeps the subject alive. A subject with an invalid name has no series.
func (t *Table) Add(s Subject, parts ...Part) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.records[s.Name]
	if r == nil {
		shape := shapeOf(s.Name)
		if shape == nil || len(parts) == 0 || !t.makeRoom(s.Name, s.Object.Namespace, shape) {
			return
		}
		r = &record{Name: s.Name, Objects: []fsm.Key{s.Object}, NamespaceUID: s.NamespaceUID, shape: shape,
			Rings: bytes.Repeat([]byte{0xff}, shape.bytes()), newest: newest{Minute: t.minute}} // all values are NaN
		t.insert(r)
	}
	if r.NamespaceUID != s.NamespaceUID || !r.require(s.Object) {
		return
	}
	r.round = t.round
	for _, p := range parts {
		r.sum.add(p)
	}
}

// require adds objects that a user must be allowed to read. It returns false if they are too many.
func (r *record) require(objects ...fsm.Key) bool {
	for _, key := range objects {
		if !slices.Contains(r.Objects, key) {
			if len(r.Objects) == maxObjects {
				return false
			}
			r.Objects = append(r.Objects, key)
		}
	}
	return true
}

// End records the round's sums for a span of time, in whole seconds. Without traffic, Services, sites and routes get a gap.
func (t *Table) End(from, to time.Time, traffic bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.records {
		if r.round == t.round && (traffic || !r.shape.traffic) {
			for at := from.Unix(); at < to.Unix(); at += 60 - at%60 {
				r.move(at / 60)
				r.observe(float32(min(60-at%60, to.Unix()-at)))
			}
		}
		r.sum = sum{}
	}
	t.header.Begins = min(t.header.Begins, to.Unix())
	if t.lost {
		t.header.Full = to.Unix()
	}
	t.lost = false
	t.lostParts = false
}

// Times returns when the recording began, and when a subject last lost its series to the bound.
func (t *Table) Times() (begins, full time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Unix(t.header.Begins, 0), time.Unix(t.header.Full, 0)
}
