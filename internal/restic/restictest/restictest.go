package restictest

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holt-project/holt/internal/restic/program"
	"github.com/holt-project/holt/internal/testkit"
)

// The repository is looked up before any test can change the working directory.
var repository, repositoryErr = testkit.Repository()

var pathMutex sync.Mutex

// Require makes program.Find return the repository's bin/restic, and fails the test if that has not been built.
// It also marks the test as slow, because make test and make check do not build restic. make unit runs the test.
func Require(t testing.TB) {
	t.Helper()
	testkit.Slow(t)
	testkit.Must(t, repositoryErr)
	bin := filepath.Join(repository, "bin")
	// This also tells go's cache of test results that the test depends on the file.
	if _, err := os.Stat(filepath.Join(bin, "restic")); err != nil {
		t.Fatalf("%v; build it with: make restic", err)
	}
	testkit.Must(t, prependToPath(bin))
	if _, err := program.Find(t.Context(), ""); err != nil {
		t.Fatalf("%v\nBuild it again with: make restic", err)
	}
}

func prependToPath(dir string) error {
	pathMutex.Lock()
	defer pathMutex.Unlock()
	prefix := dir + string(os.PathListSeparator)
	path := os.Getenv("PATH")
	if strings.HasPrefix(path, prefix) {
		return nil
	}
	return os.Setenv("PATH", prefix+path)
}
