package client_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/testkit"
)

// What holds for the built-in runtime holds for those that are programs.
func TestOtherRuntimes(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"runc", "crun"} {
		program, err := exec.LookPath(name)
		if err != nil {
			t.Logf("%s is not installed", name)
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t, func(pod *protocol.Pod) { pod.Runtime = program })
			c := p.container("say", "say", "3")
			if err := p.Create(timeout(t), c); err != nil && strings.Contains(err.Error(), "hybrid mode") {
				testkit.NotApplicable(t, err) // crun wants cgroups of one version
			}
			if ended := p.runToEnd(c); ended.ExitCode != 3 || ended.Error != "" {
				t.Errorf("ended as %+v, want exit code 3", ended)
			}
			if diff := cmp.Diff([]string{"stderr F to stderr", "stdout F to stdout"}, sorted(p.lines(c))); diff != "" {
				t.Error(diff)
			}
			polite := p.container("polite", "sleep")
			p.run(polite)
			p.waitLine(polite, "stdout F ready")
			if code, out, errs := p.exec("polite", "say", "4"); code != 4 || out != "to stdout\n" || errs != "to stderr\n" {
				t.Errorf("exec ended with %d, %q, %q", code, out, errs)
			}
			wantPauseToStopCounter(t, p)
			wantExecToEndWithCaller(t, p, "polite")
			if err := p.Signal(timeout(t), "polite", int(unix.SIGTERM)); err != nil {
				t.Fatal(err)
			}
			exited := func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited }
			if ended := p.waitFor("polite", exited); ended.ExitCode != 7 {
				t.Errorf("it ended as %+v, want exit code 7", ended)
			}
			wantTERMOnlyWithATerminal(t, p)
			missing := p.container("missing")
			missing.Spec.Process.Args = []string{"/none"}
			if err := p.Create(timeout(t), missing); err == nil {
				err = p.Shim.Start(timeout(t), "missing") // crun looks for the command only then
				if err == nil || !strings.Contains(err.Error(), "none") {
					t.Errorf("a command that is not there: %v", err)
				}
			} else if !strings.Contains(err.Error(), "none") {
				t.Errorf("a command that is not there: %v", err)
			}
			p.run(p.container("stubborn", "stubborn"))
			if err := p.Shutdown(timeout(t)); err != nil {
				t.Fatal(err)
			}
			p.wantNothingLeft()
		})
	}
}

func sorted(lines []string) []string {
	slices.Sort(lines)
	return lines
}
