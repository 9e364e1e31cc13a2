package client_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAShimThatWaitsForItsPod(t *testing.T) {
	testkit.RequireRoot(t)
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	spares := client.NewSpares(testkit.Shim(t))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		spares.Run(ctx)
	}()
	var before []int
	await(t, "a shim without a pod", func() bool {
		before = idleShims(t)
		return len(before) > 0
	})
	p := preparePod(t)
	p.launch.Spares = spares
	served := false
	await(t, "a pod to get it", func() bool { // other tests have shims that begin, too
		p.start()
		state, err := p.State(timeout(t))
		if err != nil {
			t.Fatal(err)
		}
		served = slices.Contains(before, state.ShimPID)
		if !served {
			before = idleShims(t)
			if err := p.Shutdown(timeout(t)); err != nil {
				t.Fatal(err)
			}
		}
		return served
	})
	if code := p.runToEnd(p.container("a", "say", "3")).ExitCode; code != 3 {
		t.Errorf("the container ended with %d", code)
	}
	cancel()
	<-ended // and with it the others
	if err := p.Shutdown(timeout(t)); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft()
}

// idleShims are this process's shims that have no pod yet.
func idleShims(t *testing.T) (pids []int) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil || !strings.Contains(string(text), "(holt-shim") {
			continue
		}
		var pid, parent int
		_, rest, _ := strings.Cut(string(text), ") ")
		if _, err := fmt.Sscanf(rest, "S %d", &parent); err != nil || parent != os.Getpid() {
			continue
		}
		if _, err := fmt.Sscan(string(text), &pid); err != nil {
			t.Fatal(err)
		}
		if dir, err := os.Readlink(filepath.Join(filepath.Dir(file), "cwd")); err == nil && dir == "/" {
			pids = append(pids, pid)
		}
	}
	return pids
}
