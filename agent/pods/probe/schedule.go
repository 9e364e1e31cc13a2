package probe

import "time"

const (
	// firstReadinessDelay is when the failures of a readiness probe begin to count. The kubelet's first check comes about that late.
	firstReadinessDelay = time.Second

	// The pause before an extra check is an eighth of the time that the program has had so far. So it is seen at most an
	// eighth late, and a program that takes minutes to start gets only some dozens of extra checks.
	extraPauseDivisor = 8
	minExtraPause     = 2 * time.Millisecond
	// extraRestFactor makes the pause a multiple of the last check's duration, which slows the checks down on a busy node.
	extraRestFactor = 2
)

// schedule decides when a probe runs. Regular checks come once per period. Until a startup or readiness probe first succeeds,
// there are extra checks between them, whose failures do not count.
type schedule struct {
	// next is the time of the next check of either kind, and nextRegular that of the next regular one.
	next, nextRegular time.Time
	// first is the end of the initial delay.
	first    time.Time
	period   time.Duration
	hasExtra bool
}

func newSchedule(task Task, now time.Time) *schedule {
	first := task.Started.Add(FirstDelay(task.Spec))
	s := &schedule{next: first, first: first, period: Period(task.Spec)}
	s.hasExtra = task.Kind != Liveness && task.Before == Undecided
	switch {
	case task.Kind != Readiness:
		// The kubelet's first check is at the end of the first period, so an earlier failure must not count toward a restart.
		s.nextRegular = task.Started.Add(s.period)
	case s.hasExtra:
		s.nextRegular = later(first, now).Add(firstReadinessDelay)
	}
	return s
}

// advance schedules the check that follows a finished one, and reports whether the finished one counts.
func (s *schedule) advance(began, ended time.Time, succeeded bool) (counts bool) {
	counts = succeeded || !began.Before(s.nextRegular)
	if counts {
		s.nextRegular = began.Add(s.period)
	}
	if succeeded {
		s.hasExtra = false
	}
	s.next = s.nextRegular
	if !s.hasExtra {
		return counts
	}
	pause := max(minExtraPause, ended.Sub(s.first)/extraPauseDivisor, extraRestFactor*ended.Sub(began))
	extra := ended.Add(pause)
	if extra.Before(s.nextRegular) {
		s.next = extra
	}
	return counts
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
