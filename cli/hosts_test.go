//go:build linux

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestMissingLocalClusterShowsTheOthers(t *testing.T) {
	root := t.TempDir()
	t.Setenv("HOLT_SANDBOX_ROOT", root)
	if _, err := holt("hosts"); err == nil || strings.Contains(err.Error(), "This machine has") {
		t.Errorf("without any cluster: %v", err)
	}
	testkit.Must(t, os.Mkdir(filepath.Join(root, "shop"), 0o700))
	testkit.Must(t, os.Mkdir(filepath.Join(root, "blog"), 0o700))
	const want = "This machine has other local clusters: blog, shop; select one with --name"
	for _, line := range []string{"hosts", "host resume server-1 --name nowhere"} {
		if _, err := holt(strings.Fields(line)...); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("holt %s: got %v, want %q", line, err, want)
		}
	}
}
