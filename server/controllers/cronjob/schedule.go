package cronjob

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds/cron"
)

// manyMissed is how many starts may have been missed before users are warned: it may be the clock.
const manyMissed = 100

// calendar is a CronJob's schedule and what is behind it.
type calendar struct {
	*cron.Schedule
	zone  *time.Location
	since time.Time // the last start, or the CronJob's creation
	now   time.Time
}

func calendarOf(c *batchv1.CronJob, now time.Time) (*calendar, error) {
	s, err := cron.Parse(c.Spec.Schedule)
	if err != nil {
		return nil, err
	}
	zone, err := zoneOf(c)
	if err != nil {
		return nil, err
	}
	since := c.CreationTimestamp.Time
	if c.Status.LastScheduleTime != nil {
		since = c.Status.LastScheduleTime.Time
	}
	return &calendar{s, zone, since, now}, nil
}

func zoneOf(c *batchv1.CronJob) (*time.Location, error) {
	return time.LoadLocation(ptr.Deref(c.Spec.TimeZone, "UTC"))
}

func (c *calendar) after(t time.Time) time.Time { return c.Next(t.In(c.zone)) }

// due returns the last time after from at which a Job should have started by now, and about how many there were.
func (c *calendar) due(from time.Time) (last time.Time, missed int64) {
	first := c.after(from)
	if first.IsZero() || first.After(c.now) {
		return time.Time{}, 0
	}
	second := c.after(first)
	if second.IsZero() || second.After(c.now) {
		return first, 1
	}
	gap := second.Sub(first)
	// The gap is taken for the usual one to come close to now in one step; from there on each time is looked at. After a
	// longer pause, such as a weekend, there is none; then it begins further back, until there is one.
	missed = int64(c.now.Sub(first)/gap) + 1
	for back := int64(2); last.IsZero(); back *= 2 {
		begin := first.Add(time.Duration(max(0, missed-back)) * gap)
		for t := c.after(begin); !t.IsZero() && !t.After(c.now); t = c.after(t) {
			last = t
		}
	}
	return last, missed
}

// next is when a Job is due after all that are due by now; zero if none ever is.
func (c *calendar) next() time.Time {
	if last, missed := c.due(c.since); missed > 0 {
		return c.after(last)
	}
	return c.after(c.since)
}
