package kernel

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// growing has its next size after each change, and cancels the test's context at its last size.
type growing struct {
	sizes  []int
	size   int
	cancel func()
}

func (g *growing) Size() int { return g.size }

func (g *growing) Changed() <-chan struct{} {
	changed := make(chan struct{})
	g.size = g.sizes[0]
	g.sizes = g.sizes[1:]
	if len(g.sizes) > 0 {
		close(changed)
	} else {
		g.cancel()
	}
	return changed
}

func TestNeighbourLimitsOnlyRise(t *testing.T) {
	sysctls := t.TempDir()
	fit := func(sizes ...int) string {
		var log strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		fitNeighbours(ctx, sysctls, &growing{sizes: sizes, cancel: cancel}, slog.New(slog.NewTextHandler(&log, nil)))
		return log.String()
	}
	testkit.Must(t, os.Mkdir(filepath.Join(sysctls, "ipv4"), 0o700))
	if log := fit(1, 3000, 3001); strings.Count(log, "gc_thresh{2=4096,3=8192}") != 1 {
		t.Errorf("without the files, want the command once:\n%s", log)
	}
	limit := filepath.Join(sysctls, "ipv4/neigh/default/gc_thresh")
	testkit.Must(t, os.MkdirAll(filepath.Dir(limit), 0o700))
	testkit.Must(t, os.WriteFile(limit+"2", []byte("512\n"), 0o600))
	testkit.Must(t, os.WriteFile(limit+"3", []byte("5000\n"), 0o600))
	for _, step := range []struct {
		sizes []int
		want  string
	}{{[]int{1, 256}, "512 5000"}, {[]int{1, 257}, "1024 5000"}, {[]int{300, 3000, 10}, "4096 8192"}, {[]int{300}, "4096 8192"}} {
		log := fit(step.sizes...)
		soft, _ := readNumber(limit + "2")
		hard, _ := readNumber(limit + "3")
		if got := fmt.Sprint(soft, hard); got != step.want || strings.Contains(log, "WARN") {
			t.Errorf("after %v members the limits are %s, want %s; the log:\n%s", step.sizes, got, step.want, log)
		}
	}
}

func TestCheckNeighbours(t *testing.T) {
	if _, err := os.Stat(netSysctls + "/ipv4/neigh/default/gc_thresh3"); err != nil {
		testkit.NotApplicable(t, "only the first network namespace shows the limits")
	}
	testkit.Must(t, CheckNeighbours(1))
	if err := CheckNeighbours(math.MaxInt32 + 1); !strings.Contains(fmt.Sprint(err), "run sysctl") {
		t.Errorf("got %v, want the command", err)
	}
}
