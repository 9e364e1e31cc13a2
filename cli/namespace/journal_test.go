package namespace

import (
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

func TestWhichRestoresAreResumed(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		stage                    restorejournal.Stage
		age                      time.Duration
		isTrusted, isAdmin, want bool
	}{
		"half done long ago":            {restorejournal.Volumes, 100 * time.Hour, true, true, true},
		"just interrupted":              {restorejournal.Ready, time.Minute, true, true, true},
		"done long ago":                 {restorejournal.Ready, time.Hour, true, true, false},
		"given up before it had begun":  {restorejournal.Backup, time.Hour, false, false, false},
		"a user's own":                  {restorejournal.Volumes, time.Minute, false, false, true},
		"a user's, by an administrator": {restorejournal.Volumes, time.Minute, false, true, false},
	} {
		j := &journal{Journal: restorejournal.Journal{Stage: c.stage, Reached: now.Add(-c.age)}, isTrusted: c.isTrusted}
		if got := j.isResumedBy(c.isAdmin, now); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
