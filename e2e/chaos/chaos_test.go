package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/chaos/operator"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

func TestASeedRepeatsItsScheduleAndARoundHasEveryKind(t *testing.T) {
	round := func(seed uint64) (steps []string) {
		s, err := newSchedule(seed, "")
		testkit.Must(t, err)
		seen := map[string]bool{}
		for range kinds {
			plans := s.next()
			seen[plans[0].kind.name] = true
			if len(plans) > 1 && plans[0].target == plans[1].target {
				t.Errorf("seed %d strikes one host twice", seed)
			}
			for _, p := range plans {
				if flaps := len(p.relapses) >= 2; flaps != strings.HasPrefix(p.kind.name, "flapping") {
					t.Errorf("seed %d repeats %s %d times", seed, p.kind.name, len(p.relapses))
				}
				steps = append(steps, fmt.Sprint(p.kind.name, p.target, p.leader, p.after, p.hold, p.relapses))
			}
		}
		if len(seen) != len(kinds) {
			t.Errorf("seed %d has only %v", seed, seen)
		}
		return steps
	}
	for seed := range uint64(50) {
		if steps := round(seed); !slices.Equal(steps, round(seed)) || slices.Equal(steps, round(seed+1)) {
			t.Errorf("seed %d does not have a schedule of its own: %v", seed, steps)
		}
	}
}

func TestAnUnknownKindIsRefused(t *testing.T) {
	if _, err := parse([]string{"-only", "cut,flood"}); err == nil || !strings.Contains(err.Error(), "power cut") {
		t.Errorf("got %v, want the list of kinds", err)
	}
}

func TestOnlySelectsTheRuns(t *testing.T) {
	for flags, want := range map[string]string{
		"-seed=1":                "faults true, operator true []",
		"-run=operator":          "faults false, operator true []",
		"-run=faults":            "faults true, operator false []",
		"-only=cut,power cut":    "faults true, operator false []",
		"-only=move,lose disk":   "faults false, operator true [move lose disk]",
		"-only=restore,drop key": "faults true, operator true [drop key]",
	} {
		s, err := parse([]string{flags})
		testkit.Must(t, err)
		got := fmt.Sprintf("faults %t, operator %t %v", s.schedule != nil, s.withOperator, s.actions)
		if got != want {
			t.Errorf("%s selects %s, want %s", flags, got, want)
		}
	}
	for _, name := range operator.Actions() {
		if slices.Contains(faultNames(), name) {
			t.Errorf("%q is both a fault and an action", name)
		}
	}
}

// TestShortOperatorRun gives one step to each sequence in which a record ends up older than the data, and to both kinds of
// restores of volumes. It goes on until 90 s are over.
func TestShortOperatorRun(t *testing.T) {
	harness.RequirePrograms(t)
	t.Parallel()
	sequences := "restore after move,restore during move,restore pending claim,restore before claim,restore after rescue,delete then adopt"
	restores := []string{"restore volume", "restore volume in place"}
	only := sequences + "," + strings.Join(restores, ",")
	s, err := parse([]string{"-for", "90s", "-seed", "7", "-only", only, "-out", "../../bin/chaos"})
	testkit.Must(t, err)
	s.out = t.Output()
	report, err := operate(t.Context(), s)
	testkit.Must(t, err)
	for _, action := range []string{"restore after move", "restore before claim", "delete then adopt"} {
		if report.Adoptions[action] == 0 {
			t.Errorf("Holt advised no adoption in %q: %+v", action, report)
		}
	}
	for _, action := range restores {
		if report.Restores[action] == 0 {
			t.Errorf("%q has restored nothing: %+v", action, report)
		}
	}
}

// TestShortRun is make chaos for one minute, with a schedule that is always the same.
func TestShortRun(t *testing.T) {
	harness.RequirePrograms(t)
	t.Parallel()
	s, err := parse([]string{"-for", "1m", "-seed", "7", "-out", "../../bin/chaos"})
	testkit.Must(t, err)
	s.out = t.Output()
	testkit.Must(t, chaos(t.Context(), s))
}

// TestAKilledRunLeavesNothing kills a copy of itself that has a paused host with a disk.
func TestAKilledRunLeavesNothing(t *testing.T) {
	const victim = "HOLT_CHAOS_VICTIM"
	programs := harness.RequirePrograms(t)
	if os.Getenv(victim) != "" {
		p, err := newPlace(t.Context(), programs.Holt)
		testkit.Must(t, err)
		c, err := harness.Up(t.Context(), programs, p.name, harness.Size{Servers: 1}, nil)
		testkit.Must(t, err)
		_, err = newInjector(t.Context(), c, p.folder)
		testkit.Must(t, err)
		testkit.Must(t, c.Local.Pause(t.Context(), "server-1"))
		fmt.Println(p.name)
		_, err = io.Copy(io.Discard, os.Stdin)
		testkit.Must(t, err)
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), victim+"=1")
	_, err := cmd.StdinPipe()
	testkit.Must(t, err)
	out, err := cmd.StdoutPipe()
	testkit.Must(t, err)
	testkit.Must(t, cmd.Start())
	lines := bufio.NewScanner(out)
	lines.Scan()
	name := lines.Text()
	if _, err := localcluster.Load(name); err != nil || nothingLeft(name) == nil {
		t.Errorf("the run has no cluster, or the check does not see it: %v", err)
	}
	testkit.Must(t, cmd.Process.Kill())
	_ = cmd.Wait() // it was killed
	testkit.Must(t, awaitNothingLeft(name))
}
