package upgrade

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

func TestATrialThatCannotBePreparedRecordsNoFailure(t *testing.T) {
	dir := t.TempDir()
	p := &Process{
		cfg:        Config{DataDir: dir},
		installed:  filepath.Join(dir, "holt"),
		staging:    stagingDir(filepath.Join(dir, "missing")), // so the running binary cannot be copied there
		runningSum: func() (string, error) { return "running", nil },
	}
	testkit.Must(t, os.WriteFile(p.installed, []byte("another binary"), 0o600))

	if err := p.beginTrial("staged", time.Minute); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("got %v, want an error about the missing staging directory", err)
	}
	if failure, err := os.ReadFile(filepath.Join(dir, failureFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no trial began, but a failure was recorded: %q, %v", failure, err)
	}
}
