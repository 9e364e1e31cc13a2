package cron

import "time"

// horizonYears is how far ahead Next searches. February 29 occurs at least once in eight years.
const horizonYears = 8

// Next returns the first due time after t, in t's location. It returns the zero time if there is none, as for February 30.
func (s *Schedule) Next(t time.Time) time.Time {
	if s.every > 0 {
		return t.Truncate(time.Second).Add(s.every)
	}
	end := t.AddDate(horizonYears, 0, 0)
	t = t.Truncate(time.Minute).Add(time.Minute)
	for t.Before(end) {
		year, month, day := t.Date()
		switch {
		case !has(s.months, int(month)):
			t = advance(t, time.Date(year, month+1, 1, 0, 0, 0, 0, t.Location()))
		case !s.onDay(t):
			t = advance(t, time.Date(year, month, day+1, 0, 0, 0, 0, t.Location()))
		case !has(s.hours, t.Hour()):
			t = t.Add(time.Hour - time.Duration(t.Minute())*time.Minute)
		case !has(s.minutes, t.Minute()):
			t = t.Add(time.Minute)
		default:
			return t
		}
	}
	return time.Time{}
}

// advance returns next, or t plus one hour if next is not after t. When daylight saving time starts, midnight may not
// exist and may be read as the hour before, which would keep Next from making progress.
func advance(t, next time.Time) time.Time {
	if next.After(t) {
		return next
	}
	return t.Add(time.Hour)
}

// onDay reports whether the day of t matches. As in traditional cron, both day fields must match if one of them is "*",
// and otherwise either one is enough.
func (s *Schedule) onDay(t time.Time) bool {
	day := has(s.days, t.Day())
	weekday := has(s.weekdays, int(t.Weekday()))
	if s.anyDay {
		return day && weekday
	}
	return day || weekday
}

func has(bits uint64, i int) bool { return bits&(1<<i) != 0 }
