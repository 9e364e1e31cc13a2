package volumes

import (
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/internal/contract/volumebackup"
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
}

// DefaultPolicy has the defaults of the flags.
var DefaultPolicy = Policy{
	MaxPause:       volumebackup.DefaultMaxPause,
	KeepAll:        2 * day,
	KeepDaily:      14,
	KeepWeekly:     12,
	VerifyInterval: week,
}

const (
	day  = 24 * time.Hour
	week = 7 * day
	// maxKeep bounds KeepDaily and KeepWeekly, so that their periods fit into a time.Duration.
	maxKeep = 10_000
)

// Validate reports all errors at once.
func (p Policy) Validate() error {
	var errs error
	if p.MaxPause <= 0 || p.MaxPause > volumebackup.PauseLimit {
		errs = fmt.Errorf("--backup-max-pause %s: must be positive, and at most %s", p.MaxPause, volumebackup.PauseLimit)
	}
	if p.KeepAll < 0 || p.VerifyInterval < 0 {
		errs = errors.Join(errs, errors.New("--backup-keep-all and --backup-verify-interval must not be negative"))
	}
	if min(p.KeepDaily, p.KeepWeekly) < 0 || max(p.KeepDaily, p.KeepWeekly) > maxKeep {
		errs = errors.Join(errs, fmt.Errorf("--backup-keep-daily and --backup-keep-weekly must be from 0 to %d", maxKeep))
	}
	return errs
}
