package status

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus/disk"
)

func TestDiskProblems(t *testing.T) {
	for _, healthy := range []disk.Space{{}, {Free: 30 << 20, Size: 64 << 20}, {Free: 50 << 30, Size: 1 << 40}} {
		if problems := diskProblems(healthy); len(problems) > 0 {
			t.Errorf("%+v: got %+v, want no problem", healthy, problems)
		}
	}
	for want, space := range map[string]disk.Space{
		"nearly full (512 MiB of 20.0 GiB free)": {Free: 512 << 20, Size: 20 << 30},
		"the remaining 30 MiB of its reserve":    {Pressure: disk.Full, Size: 20 << 30, Reserved: 30 << 20},
	} {
		problems := diskProblems(space)
		if len(problems) != 1 {
			t.Fatalf("%+v: got %+v, want one problem", space, problems)
		}
		got := problems[0]
		if !strings.Contains(got.Reason, want) || !strings.Contains(got.Reason, "holt volume trash empty") {
			t.Errorf("got %q, want %q and the next step", got.Reason, want)
		}
		if (got.Severity == holtapi.SeverityError) != (space.Pressure == disk.Full) {
			t.Errorf("%q has the severity %v", got.Reason, got.Severity)
		}
	}
}
