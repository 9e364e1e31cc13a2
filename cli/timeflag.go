package cli

import (
	"errors"
	"strings"
	"time"
)

var errInvalidTime = errors.New("use a time such as 2026-03-01, \"2026-03-01 15:04\", 15:04 or 2026-03-01T15:04:05Z, or an age such as 3h or 2d")

// clockLayouts are the ways to write a time of day, each with its precision.
var clockLayouts = []struct {
	layout    string
	precision time.Duration
}{
	{"15:04", time.Minute},
	{time.TimeOnly, time.Second},
}

// parseTime reads the value of a flag that selects the newest backup not later than some time. It accepts RFC 3339, a date
// with an optional time of day, a time of day alone for its latest occurrence, and an age. The default zone is that of now.
//
// The result is the end of the given day, minute or second, so that a time which was copied from a list of backups
// selects the backup that it was copied from.
func parseTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if day, err := time.ParseInLocation(time.DateOnly, text, now.Location()); err == nil {
		return day.AddDate(0, 0, 1).Add(-time.Nanosecond), nil
	}
	for _, clock := range clockLayouts {
		start, ok := parseWithClock(text, clock.layout, now)
		switch {
		case !ok:
		case start.Nanosecond() != 0: // it has a fraction of a second
			return start, nil
		default:
			return start.Add(clock.precision - time.Nanosecond), nil
		}
	}
	age, err := parseDuration(text)
	if err != nil || age < 0 || text == "0" {
		return time.Time{}, errInvalidTime
	}
	return now.Add(-age), nil
}

// parseWithClock parses a time of day in the given layout. It may have a date before it, and then also a zone after it.
func parseWithClock(text, clock string, now time.Time) (time.Time, bool) {
	for _, date := range []string{time.DateOnly + "T", time.DateOnly + " "} {
		for _, zone := range []string{"", "Z07:00"} {
			if parsed, err := time.ParseInLocation(date+clock+zone, text, now.Location()); err == nil {
				return parsed, true
			}
		}
	}
	parsed, err := time.Parse(clock, text)
	if err != nil {
		return time.Time{}, false
	}
	onDay := func(day int) time.Time {
		return time.Date(now.Year(), now.Month(), day, parsed.Hour(), parsed.Minute(), parsed.Second(), parsed.Nanosecond(), now.Location())
	}
	if today := onDay(now.Day()); !today.After(now) {
		return today, true
	}
	return onDay(now.Day() - 1), true
}
