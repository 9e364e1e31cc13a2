package crilog_test

import (
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/agent/shim/crilog"
)

func TestLogsOfOnePaceShareItsRate(t *testing.T) {
	line := strings.Repeat("x", 1023) + "\n"
	// took copies so many bytes into each of two logs.
	took := func(bytes int) (d time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			var pace crilog.Pace
			var all sync.WaitGroup
			began := time.Now()
			for range 2 {
				l, path := open(t, 0)
				l.SetPace(&pace)
				all.Go(func() {
					l.Copy(strings.NewReader(strings.Repeat(line, bytes/len(line))), crilog.Stdout)
					if info, err := os.Stat(path); err != nil || l.Close() != nil || info.Size() < int64(bytes) {
						t.Errorf("the log is not complete: %v, %v", info, err)
					}
				})
			}
			all.Wait()
			d = time.Since(began)
		})
		return d
	}
	if d := took(crilog.Rate / 4); d != 0 {
		t.Errorf("a burst has waited for %s", d)
	}
	if d := took(crilog.Rate); d < time.Second || d > 1200*time.Millisecond { // the first second is the burst
		t.Errorf("the text of two seconds took %s", d)
	}
}
