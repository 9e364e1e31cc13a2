package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// cgroup.events stands in for memory.events. The kernel announces changes of both alike, and it needs no controller.
func TestAnEventsFileWakesItsWatch(t *testing.T) {
	testkit.RequireRoot(t)
	mounts, err := mounted()
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(mounts, func(m mount) bool { return m.v2 })
	if i < 0 {
		testkit.NotApplicable(t, "cgroup2 is not mounted")
	}
	dir := filepath.Join(mounts[i].dir, fmt.Sprintf("holt-events-test-%d", os.Getpid()))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(dir)
	w, err := watchEvents(filepath.Join(dir, "cgroup.events"), "frozen")
	if err != nil {
		t.Fatal(err)
	}
	check := w.check
	checks := 0
	checked := make(chan struct{})
	w.check = func(fd int) (bool, error) {
		checks++
		if checks == 1 {
			defer close(checked)
		}
		return check(fd)
	}
	results := make(chan bool)
	go func() {
		results <- w.Wait()
		results <- w.Wait()
	}()
	<-checked
	if err := os.WriteFile(filepath.Join(dir, "cgroup.freeze"), []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	if !<-results {
		t.Error("the change was not reported")
	}
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	if <-results {
		t.Error("one change was reported twice")
	}
	if checks > 10 {
		t.Errorf("the file was read %d times for one change", checks)
	}
}
