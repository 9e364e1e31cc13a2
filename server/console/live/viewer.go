package live

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

const (
	// The time between two Updates is at least minGap, and at most maxGap.
	minGap = 250 * time.Millisecond
	maxGap = time.Second

	maxProblems = 200
	// A stream omits its minor pods above maxPods, until it is down to fewPods. Each switch costs a reset.
	maxPods = 20000
	fewPods = 19000
)

// viewer is one stream.
type viewer struct {
	access
	board *board
	next  *batch

	pods, minorPods int
	omitsPods       bool
	// problems has all visible problems, and listed those that the client has.
	problems, listed map[string]*item
	described        summary.Viewer
}

// stream sends Updates until ctx ends, the client goes away or its service account is deleted. If nothing changes, it sends an
// empty Update every maxGap.
func (v *viewer) stream(ctx context.Context, send jsonstream.Send) {
	var lastSent time.Time
	for ctx.Err() == nil && !admin.AccountDeleted(v.cfg.Store.View(), v.user) {
		now := time.Now()
		m := v.update(now)
		if !m.empty() || now.Sub(lastSent) >= maxGap {
			lastSent = now
			if send(m.encode()) != nil {
				return
			}
			sleep.For(ctx, minGap-time.Since(lastSent))
		}
		sleep.OrWake(ctx, maxGap-time.Since(lastSent), v.next.filled)
	}
}

func (v *viewer) update(now time.Time) *message {
	rightsChanged := v.refresh(now)
	m := &message{head: summary.Update{Time: now.UTC(), Reset: rightsChanged}, sections: map[section][]entry{}}
	var changes []change
	if !m.head.Reset {
		changes, v.next = v.next.drain()
		m.head.Reset = v.countPods(changes)
	}
	if m.head.Reset {
		changes, v.next = v.board.all()
		v.pods = 0
		v.minorPods = 0
		v.problems = map[string]*item{}
		v.listed = nil
		v.countPods(changes)
	}
	v.addChanges(m, changes)
	described := summary.Viewer{
		User:            v.user.Name,
		Namespaces:      v.namespaces,
		Forbidden:       v.forbidden,
		ProblemsOmitted: len(v.problems) - len(v.listed),
	}
	if v.omitsPods {
		described.PodsOmitted = v.minorPods
	}
	if m.head.Reset || !reflect.DeepEqual(described, v.described) {
		v.described = described
		m.head.Viewer = &described
	}
	return m
}

// countPods updates the pod counts, and reports whether the stream starts or stops omitting pods.
func (v *viewer) countPods(changes []change) bool {
	count := func(it *item, n int) {
		if it != nil && it.section == ofPods && v.visible(it) != nil {
			v.pods += n
			if it.minor {
				v.minorPods += n
			}
		}
	}
	for _, c := range changes {
		count(c.before, -1)
		count(c.after, 1)
	}
	before := v.omitsPods
	keepOmitting := before && v.pods > fewPods
	v.omitsPods = v.pods > maxPods || keepOmitting
	return v.omitsPods != before
}

func (v *viewer) addChanges(m *message, changes []change) {
	relist := false
	for _, c := range changes {
		it := cmp.Or(c.after, c.before)
		switch {
		case it == nil: // the item has come and gone
		case it.section != ofProblems:
			v.addChange(m, c)
		case v.visible(c.after) != nil:
			v.problems[it.key] = it
			relist = true
		case v.problems[it.key] != nil:
			delete(v.problems, it.key)
			relist = true
		}
	}
	if relist {
		v.listProblems(m)
	}
}

func (v *viewer) addChange(m *message, c change) {
	shown := func(it *item) []byte {
		if it != nil && v.omitsPods && it.section == ofPods && it.minor {
			return nil
		}
		return v.visible(it)
	}
	it := cmp.Or(c.after, c.before)
	data := shown(c.after)
	if !bytes.Equal(data, shown(c.before)) {
		m.sections[it.section] = append(m.sections[it.section], entry{it, data})
	}
}

// listProblems prefers errors, and then the problems of the cluster, which often cause the others.
func (v *viewer) listProblems(m *message) {
	var severe, minor []*item
	for _, key := range slices.Sorted(maps.Keys(v.problems)) {
		if it := v.problems[key]; it.minor {
			minor = append(minor, it)
		} else {
			severe = append(severe, it)
		}
	}
	before := v.listed
	v.listed = map[string]*item{}
	for _, it := range append(severe, minor...)[:min(len(v.problems), maxProblems)] {
		v.listed[it.key] = it
		v.addChange(m, change{before[it.key], it})
		delete(before, it.key)
	}
	for _, it := range before {
		v.addChange(m, change{before: it})
	}
}
