package status

import (
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
)

func TestDroppedKeyProblems(t *testing.T) {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	current := ring.Primary()
	for _, backups := range []*backup.Status{nil, {}, {Key: current}, {Key: current, S3: &backup.Status{Key: current}}} {
		if problems := droppedKeyProblems(backups, ring); len(problems) > 0 {
			t.Errorf("%+v: %+v", backups, problems)
		}
	}
	for want, backups := range map[string]*backup.Status{
		"in /backups is encrypted with key old":     {Dir: "/backups", Key: "old"},
		"in s3://bucket/ is encrypted with key old": {Key: current, S3: &backup.Status{Dir: "s3://bucket/", Key: "old"}},
	} {
		problems := droppedKeyProblems(backups, ring)
		if len(problems) != 1 || !strings.Contains(problems[0].Reason, want) {
			t.Errorf("got %+v, want %q", problems, want)
		}
	}
}
