package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/internal/testkit"
)

func TestDeployListsWhatIsOutside(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(home)
	testkit.Must(t, os.CopyFS(".", fstest.MapFS{
		"mine.labels":       {Data: []byte("word=hunter2")},
		"shop/compose.yaml": {Data: []byte("services: {web: {image: x, label_file: ../mine.labels}}")},
	}))
	for _, args := range []string{"deploy shop", "deploy shop --print", "deploy shop --dry-run"} {
		out, err := holt(strings.Fields(args)...)
		if out != "" || err == nil || !strings.Contains(err.Error(), "mine.labels") || strings.Count(err.Error(), "pass --yes") != 1 {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
	var stdout, stderr bytes.Buffer
	testkit.Must(t, execute(t.Context(), strings.Fields("deploy shop --print --yes"), &stdout, &stderr))
	if !strings.HasPrefix(stdout.String(), "---") || !strings.Contains(stdout.String(), "hunter2") || !strings.Contains(stderr.String(), "mine.labels") {
		t.Errorf("stdout:\n%s\nstderr:\n%s", &stdout, &stderr)
	}
}
