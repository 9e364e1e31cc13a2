package series_test

import (
	"math"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	"github.com/holt-project/holt/server/monitoring/history/series"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
)

func TestMetricsOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		inWorld(t, func(w *world) {
			app := releasedata.Read[releasedata.App](t, dir, "facts.json")
			w.pass(time.Until(app.Time.Add(10 * time.Minute)))
			s := w.start(func(c *series.Config) {
				c.File = filepath.Join(dir, "server", "history", "metrics")
				c.Keys = encryption.NewHolder(releasedata.Read[encryption.Ring](t, dir, "server/keyring.json")).Ring
			})
			released := releasedata.Read[series.Charts](t, dir, "charts.json")
			lastStep := stepTime(released, len(released.Series[0].Values)-1) // the release went on sampling it
			want := valuesBefore(released, lastStep)
			got := valuesBefore(s.charts(administrator, "hour", "node/agent-1"), lastStep)
			if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
				w.t.Errorf("%d values (-release +this build):\n%s", len(want), diff)
			}
		})
	})
}

func stepTime(c series.Charts, step int) time.Time {
	return c.Start.Add(time.Duration(step*c.StepSeconds) * time.Second)
}

// valuesBefore returns the values by their metric and time, without the gaps.
func valuesBefore(c series.Charts, end time.Time) map[string]table.Value {
	values := map[string]table.Value{}
	for _, s := range c.Series {
		for step, value := range s.Values {
			if at := stepTime(c, step); at.Before(end) && !math.IsNaN(float64(value)) {
				values[s.Metric+" "+at.Format(time.RFC3339)] = value
			}
		}
	}
	return values
}
