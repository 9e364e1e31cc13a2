package changes

import (
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// expirySlack is how long an expired record stays in a file with newer records. Queries do not return it.
const expirySlack = 24 * time.Hour

// evict removes files until their number and size are within the limits. It always takes the oldest file of the largest
// class in the largest namespace. It stops at the first file that it cannot remove, which stays on the disk but is dropped
// from the index.
func (a *archive) evict() error {
	for {
		total := 0
		weight := (*segment).onDisk
		for _, s := range a.segments {
			total += s.onDisk()
		}
		if len(a.segments) > maxFiles {
			weight = func(*segment) int { return 1 }
		} else if total <= maxDisk {
			return nil
		}
		v := a.view()
		owners := map[stream]string{}
		namespace := heaviest(a.segments, weight, func(s *segment) string {
			if _, known := owners[s.stream]; !known {
				owners[s.stream] = s.account(v)
			}
			return owners[s.stream]
		})
		oldest := heaviest(namespace, weight, func(s *segment) typeSet { return s.Class })[0]
		a.addGap(gap{oldest.stream, oldest.oldest, oldest.newest, reasonEvicted})
		if err := a.remove(oldest); err != nil {
			return err
		}
	}
}

// account returns the name under which a stream's disk usage is counted. All deleted namespaces share one account.
func (s stream) account(v fsm.View) string {
	if uid, exists := namespaceUID(v, s.Namespace); !exists || uid != s.UID {
		return "(deleted)"
	}
	return s.Namespace
}

// heaviest returns the group of segments with the largest weight.
func heaviest[K comparable](all []*segment, weight func(*segment) int, group func(*segment) K) []*segment {
	sums := map[K]int{}
	for _, s := range all {
		sums[group(s)] += weight(s)
	}
	most := largest(sums, func(n int) int { return n })
	return slices.DeleteFunc(slices.Clone(all), func(s *segment) bool { return group(s) != most })
}

func (a *archive) remove(s *segment) error {
	a.locked(func() { a.segments = slices.DeleteFunc(a.segments, func(other *segment) bool { return other == s }) })
	return os.RemoveAll(a.path(s.number))
}

// tidy drops expired records, and re-encrypts the files that use an older key. It carries on when a file fails, and returns
// the first error. Rewriting is slow, so after each rewritten file it returns early if shouldYield reports true.
func (a *archive) tidy(shouldYield func() bool) error {
	expiry := time.Now().Add(-retention)
	key := a.keys.Ring().Primary()
	overdue := expiry.Add(-expirySlack)
	a.locked(func() {
		a.progress.Gaps = slices.DeleteFunc(a.progress.Gaps, func(g gap) bool { return g.Until.Before(expiry) })
	})

	var firstErr error
	for _, s := range slices.Clone(a.segments) {
		switch {
		case s.newest.Before(expiry):
			err := a.remove(s)
			if firstErr == nil {
				firstErr = err
			}
		case s.ring.Primary() != key || s.oldest.Before(overdue):
			err := a.rewrite(s, expiry)
			if firstErr == nil {
				firstErr = err
			}
			if shouldYield() {
				return firstErr
			}
		}
	}
	return firstErr
}

// rewrite writes a file again without its expired records. If the file is damaged, it keeps the readable part and returns
// the error. A file that cannot be read stays as it is, so the next call tries again.
func (a *archive) rewrite(s *segment, expiry time.Time) error {
	c, damage := a.read(s.ring, s.number, expiry)
	if errors.Is(damage, errUnreadable) {
		return damage
	}
	if damage != nil && !s.closed {
		a.addGap(gap{s.stream, s.oldest, s.newest, reasonDamage})
	}
	var kept strings.Builder
	var r record
	for line := range strings.Lines(string(c.lines)) {
		r.parse(line)
		if !r.Time.Before(expiry) {
			kept.WriteString(line)
		}
	}
	replaceErr := a.replace(s, kept.String())
	if damage != nil {
		return damage
	}
	return replaceErr
}

// replace overwrites a file with the lines, encrypted with the primary key. Without any lines it removes the file. If
// writing fails, the old file and its segment stay.
func (a *archive) replace(s *segment, lines string) error {
	if lines == "" {
		return a.remove(s)
	}
	next := &segment{stream: s.stream, number: s.number, ring: a.keys.Ring()}
	data, err := a.extend(next, lines)
	if err != nil {
		return err
	}
	if err := datadir.Put(a.path(s.number), data); err != nil {
		return err
	}
	a.publish(next)
	return nil
}
