package table

import (
	"math"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// record has the series of one subject. Its exported fields are the format of the file.
type record struct {
	Name         string
	Objects      []fsm.Key // at least one
	NamespaceUID types.UID
	Rings        []byte
	newest

	shape *shape
	round int // the last round that named the subject
	sum   sum // of that round
}

// newest describes the newest minute of the rings.
type newest struct {
	Minute                     int64
	Seconds                    [maxSums]float32 // that each of its values covers
	MinuteLatency, StepLatency histogram
}

type sum struct {
	Part
	parts, missing [maxSums]int32
	// partial says that parts may have come before the record was admitted.
	partial bool
}

func (s *sum) add(p Part) {
	for i, v := range p.Values {
		s.parts[i]++
		if math.IsNaN(v) {
			s.missing[i]++
		} else {
			s.Values[i] += v
		}
	}
	(*histogram)(&s.Latency).add(p.Latency, 1)
}

// Complete reports whether a sum is shown. A large cluster always misses a few parts.
func Complete(parts, missing int) bool { return missing*20 <= parts }

func (s *sum) known(metric int) bool {
	return !s.partial && s.parts[metric] > 0 && Complete(int(s.parts[metric]), int(s.missing[metric]))
}

func (r *record) namespace() string { return r.Objects[0].Namespace }

// rings returns the series of a metric. The rings of the day are empty for a pod.
func (r *record) rings(metric int) (hour, mean, peak ring) {
	size := len(r.Rings) / len(r.shape.metrics)
	all := r.Rings[metric*size:][:size]
	day := all[hourSteps*valueBytes:]
	return all[:hourSteps*valueBytes], day[:len(day)/2], day[len(day)/2:]
}

// move makes a minute the newest. If the clock was set back, the values of the future are dropped.
func (r *record) move(minute int64) {
	if minute == r.Minute {
		return
	}
	from := r.Minute / stepMinutes
	to := minute / stepMinutes
	for metric := range r.shape.metrics {
		hour, mean, peak := r.rings(metric)
		hour.move(r.Minute, minute)
		mean.move(from, to)
		peak.move(from, to)
	}
	if from != to {
		r.StepLatency = histogram{}
	}
	r.newest = newest{Minute: minute, StepLatency: r.StepLatency}
}

// observe records that the round's sum held for some seconds of the newest minute.
func (r *record) observe(seconds float32) {
	for metric := range r.shape.sums() {
		if !r.sum.known(metric) {
			continue
		}
		hour, _, _ := r.rings(metric)
		v := Value(r.sum.Values[metric])
		if before := hour.at(r.Minute); before.Known() {
			v += (before - v) * Value(r.Seconds[metric]/(r.Seconds[metric]+seconds))
		}
		r.Seconds[metric] += seconds
		r.set(metric, v)
	}
	if !r.sum.known(0) {
		return
	}
	r.MinuteLatency.add(r.sum.Latency, seconds)
	r.StepLatency.add(r.sum.Latency, seconds)
	for i, q := range r.shape.quantiles {
		metric := r.shape.sums() + i
		r.set(metric, r.MinuteLatency.quantile(q))
		_, mean, _ := r.rings(metric)
		mean.set(r.Minute/stepMinutes, r.StepLatency.quantile(q)) // a mean of quantiles would be wrong
	}
}

// set writes the newest minute, and the mean and maximum of its step.
func (r *record) set(metric int, v Value) {
	hour, mean, peak := r.rings(metric)
	hour.set(r.Minute, v)
	step := r.Minute / stepMinutes
	var total, most, count Value
	for minute := step * stepMinutes; minute <= r.Minute; minute++ {
		if v := hour.at(minute); v.Known() {
			total += v
			most = max(most, v)
			count++
		}
	}
	if count > 0 && !r.shape.hourOnly {
		mean.set(step, total/count)
		peak.set(step, most)
	}
}

// fill closes gaps with the values of another record of the same subject.
func (r *record) fill(other *record) {
	if other.Minute > r.Minute { // the newer record also has the whole of the older record's last step
		r.Rings, other.Rings = other.Rings, r.Rings
		r.newest, other.newest = other.newest, r.newest
	}
	other.move(r.Minute)
	own := ring(r.Rings)
	for i := range own.steps() {
		if !own.at(i).Known() {
			own.set(i, ring(other.Rings).at(i))
		}
	}
}

type histogram [nodestats.Buckets]float32

func (h *histogram) add(other histogram, times float32) {
	for i, n := range other {
		h[i] += n * times
	}
}

// quantile interpolates within a bucket, as Prometheus does. Without requests it is a gap.
func (h *histogram) quantile(q float64) Value {
	var rank, lower float64
	for _, n := range h {
		rank += q * float64(n)
	}
	if rank == 0 {
		return gap
	}
	for i, upper := range nodestats.LatencyBounds {
		n := float64(h[i])
		if rank <= n {
			return Value(lower + (upper-lower)*rank/n)
		}
		rank -= n
		lower = upper
	}
	return Value(lower)
}
