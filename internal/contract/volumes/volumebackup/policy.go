package volumebackup

import (
	"errors"
	"fmt"
	"time"
)

// Policy has the settings of volume backups, other than their location and interval.
type Policy struct {
	// MaxPause is how long a backup may freeze a pod that sets no limit of its own.
	MaxPause time.Duration
	// KeepAll is how far back from a volume's newest backup all backups are kept. Besides those, the last backup is kept for
	// each of KeepDaily days and KeepWeekly weeks.
	KeepAll               time.Duration
	KeepDaily, KeepWeekly int
	// VerifyInterval is how often each repository is read back. Zero turns that off.
	VerifyInterval time.Duration
	// MinInterval and MaxInterval bound the interval that a namespace sets for itself. Without a MaxInterval, it may choose never.
	MinInterval, MaxInterval time.Duration
}

// DefaultPolicy has the defaults of the flags.
var DefaultPolicy = Policy{
	MaxPause:       DefaultMaxPause,
	KeepAll:        2 * Day,
	KeepDaily:      14,
	KeepWeekly:     12,
	VerifyInterval: Week,
	MinInterval:    5 * time.Minute,
}

const (
	// Day and Week are the periods that KeepDaily and KeepWeekly count.
	Day  = 24 * time.Hour
	Week = 7 * Day
	// maxKeep bounds KeepDaily and KeepWeekly, so that their periods fit into a time.Duration.
	maxKeep = 10_000
)

// Validate reports all errors at once.
func (p Policy) Validate() error {
	var errs error
	if p.MaxPause <= 0 || p.MaxPause > PauseLimit {
		errs = fmt.Errorf("--backup-max-pause %s: must be positive, and at most %s", p.MaxPause, PauseLimit)
	}
	if p.KeepAll < 0 || p.VerifyInterval < 0 {
		errs = errors.Join(errs, errors.New("--backup-keep-all and --backup-verify-interval must not be negative"))
	}
	if min(p.KeepDaily, p.KeepWeekly) < 0 || max(p.KeepDaily, p.KeepWeekly) > maxKeep {
		errs = errors.Join(errs, fmt.Errorf("--backup-keep-daily and --backup-keep-weekly must be from 0 to %d", maxKeep))
	}
	if min(p.MinInterval, p.MaxInterval) < 0 || p.MaxInterval > 0 && p.MaxInterval < p.MinInterval {
		errs = errors.Join(errs, errors.New("--backup-min-interval must not be negative, and --backup-max-interval must be 0 or at least as long"))
	}
	return errs
}

// Longest returns how far back the policy reaches if no backup is missed.
func (p Policy) Longest() time.Duration {
	return max(p.KeepAll, time.Duration(p.KeepDaily)*Day, time.Duration(p.KeepWeekly)*Week)
}
