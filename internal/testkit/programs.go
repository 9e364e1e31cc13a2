package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// programs holds what this process has built.
var programs = struct {
	sync.Mutex
	paths map[string]string // by package
}{paths: map[string]string{}}

// Program builds a main package without cgo, once for all tests of the process, and returns the path of the program.
// The package's TestMain must end with Exit.
func Program(t testing.TB, pkg string) string {
	t.Helper()
	return build(t, pkg, "CGO_ENABLED=0", "-ldflags=-s -w")
}

// Shim returns the path of the program that HOLT_SHIM names. Without that variable it builds the shim, as Program does.
func Shim(t testing.TB) string {
	t.Helper()
	path := os.Getenv("HOLT_SHIM")
	if path == "" {
		return build(t, "github.com/holt-project/holt/agent/shim", "CGO_ENABLED=1",
			"-tags=seccomp,netgo,osusergo", "-ldflags=-s -w -extldflags -static")
	}
	_, err := os.Stat(path) // also tells go's cache of test results that the test depends on this file
	Must(t, err)
	return path
}

func build(t testing.TB, pkg, env string, flags ...string) string {
	t.Helper()
	programs.Lock()
	defer programs.Unlock()
	if path, ok := programs.paths[pkg]; ok {
		return path
	}
	dir, err := os.MkdirTemp("", "holt-test-program-")
	Must(t, err)
	path := filepath.Join(dir, "holt-"+filepath.Base(pkg))
	cmd := exec.Command("go", append(append([]string{"build", "-o", path}, flags...), pkg)...)
	cmd.Env = append(os.Environ(), env)
	if out, err := cmd.CombinedOutput(); err != nil {
		_ = os.RemoveAll(dir)
		t.Fatalf("go build %s: %v\n%s", pkg, err, out)
	}
	programs.paths[pkg] = path
	return path
}

// Exit removes the programs that were built, and exits the process. It fits goleak.Cleanup.
func Exit(code int) {
	programs.Lock()
	for _, path := range programs.paths {
		_ = os.RemoveAll(filepath.Dir(path))
	}
	os.Exit(code)
}
