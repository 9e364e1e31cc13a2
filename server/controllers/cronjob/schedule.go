package cronjob

import (
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/cronschedule"
)

// manyMissed is the number of missed runs above which the user is warned, because the clock may be wrong.
const manyMissed = 100

// earliestSearch limits how far back a lastScheduleTime reaches. The cron library loops forever at a day that a time zone
// has skipped, and the last such day was December 30, 2011, in Samoa.
var earliestSearch = time.Date(2012, time.January, 1, 0, 0, 0, 0, time.UTC)

// calendar is a CronJob's schedule, together with the period in which runs may be due.
type calendar struct {
	cron.Schedule
	zone  *time.Location
	since time.Time // the last start, or the CronJob's creation
	now   time.Time
}

func calendarOf(c *batchv1.CronJob, now time.Time) (*calendar, error) {
	s, err := cronschedule.Parse(c.Spec.Schedule)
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
	if since.Before(earliestSearch) && now.After(earliestSearch) {
		since = earliestSearch
	}
	return &calendar{Schedule: s, zone: zone, since: since, now: now}, nil
}

func zoneOf(c *batchv1.CronJob) (*time.Location, error) {
	return time.LoadLocation(ptr.Deref(c.Spec.TimeZone, "UTC"))
}

func (c *calendar) after(t time.Time) time.Time { return c.Next(t.In(c.zone)) }

// due returns the latest scheduled time between from and now, and an estimate of the number of scheduled times in that
// period.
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
	// Assume that the first gap is typical, jump to just before now, and walk through the scheduled times from there. If
	// the jump lands in a longer gap, such as a weekend, this finds nothing, so start further back until it does.
	missed = int64(c.now.Sub(first)/gap) + 1
	for back := int64(2); last.IsZero(); back *= 2 {
		begin := first.Add(time.Duration(max(0, missed-back)) * gap)
		for t := c.after(begin); !t.IsZero() && !t.After(c.now); t = c.after(t) {
			last = t
		}
	}
	return last, missed
}

// next returns the first scheduled time after now, or the zero time if there is none.
func (c *calendar) next() time.Time {
	if last, missed := c.due(c.since); missed > 0 {
		return c.after(last)
	}
	return c.after(c.since)
}

// NextRun returns the first scheduled time after t, or the zero time if there is none or the schedule is invalid.
func NextRun(c *batchv1.CronJob, t time.Time) time.Time {
	cal, err := calendarOf(c, t)
	if err != nil {
		return time.Time{}
	}
	return cal.after(t)
}
