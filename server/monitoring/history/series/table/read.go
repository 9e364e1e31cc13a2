package table

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
)

// Range is Hour or Day.
type Range struct {
	Step  time.Duration
	Steps int
}

// The ranges.
var (
	Hour = Range{time.Minute, hourSteps}
	Day  = Range{stepMinutes * time.Minute, daySteps}
)

// Start returns the beginning of the first step, if the last step holds end.
func (r Range) Start(end time.Time) time.Time {
	return end.Truncate(r.Step).Add(-time.Duration(r.Steps-1) * r.Step)
}

// Series is one metric of one subject.
type Series struct {
	Subject string  `json:"subject"`
	Metric  string  `json:"metric"`
	Values  []Value `json:"values"`
	// Max has the highest minute of each step of a Day.
	Max []Value `json:"max,omitempty"`
}

// Read returns a subject's series, if allowed accepts each of its objects.
func (t *Table) Read(subject string, over Range, end time.Time, allowed func(object fsm.Key, namespaceUID types.UID) bool) (all []Series) {
	r := t.clone(subject)
	if r == nil || over == Day && r.shape.hourOnly {
		return nil
	}
	forbidden := func(key fsm.Key) bool { return !allowed(key, r.NamespaceUID) }
	if slices.ContainsFunc(r.Objects, forbidden) {
		return nil
	}
	minute := end.Unix() / 60
	for metric, name := range r.shape.metrics {
		s := Series{Subject: subject, Metric: name}
		hour, mean, peak := r.rings(metric)
		if over == Hour {
			s.Values = hour.until(minute, r.Minute)
		} else {
			last := minute / stepMinutes
			newest := r.Minute / stepMinutes
			s.Values = mean.until(last, newest)
			s.Max = peak.until(last, newest)
		}
		all = append(all, s)
	}
	return all
}

// clone returns nil for an unknown subject.
func (t *Table) clone(subject string) *record {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.records[subject] == nil {
		return nil
	}
	r := *t.records[subject]
	r.Rings = slices.Clone(r.Rings)
	r.Objects = slices.Clone(r.Objects)
	return &r
}
