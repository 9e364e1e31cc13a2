package reset

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/nstest"
)

// The cluster does not answer, as when somebody resets a server in order to restore it.
func TestTheOnlyKeysStay(t *testing.T) {
	ns, dir := nstest.New(t), t.TempDir()
	m := machine.Machine{Server: machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{"data-dir": dir}}}
	reset := func() string {
		var out strings.Builder
		must(t, ns.Do(func() error { return Run(t.Context(), m, Options{Yes: true, Force: true, Out: &out}) }))
		return out.String()
	}
	for _, keys := range []string{"first", "second"} { // two clusters, one after the other
		shell(t, dir, "mkdir raft; touch lock; printf "+keys+" >keyring.json")
		if out := reset(); !strings.Contains(out, "backups need these keys") {
			t.Errorf("the reset says:\n%s", out)
		}
	}
	if out := reset(); strings.Count(out, "backups need these keys") != 2 {
		t.Errorf("a further reset says:\n%s", out)
	}
	left, err := filepath.Glob(dir + "/*")
	must(t, err)
	for i, path := range left {
		content, err := os.ReadFile(path)
		must(t, err)
		left[i] = string(content)
	}
	if slices.Sort(left); !slices.Equal(left, []string{"first", "second"}) {
		t.Errorf("the folder has files with %q", left)
	}
}
