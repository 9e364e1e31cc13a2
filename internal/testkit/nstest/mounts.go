package nstest

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// OwnMounts runs a top-level test again in a child process, whose mounts are private and disappear when it exits. In the
// child, it returns an empty directory and true. In the parent, it returns false, and the test must then return.
func OwnMounts(t *testing.T) (dir string, inside bool) {
	t.Helper()
	testkit.RequireRoot(t)
	const variable = "HOLT_TEST_MOUNTS_DIR"
	if dir := os.Getenv(variable); dir != "" {
		return dir, true
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"="+t.TempDir())
	cmd.Stdout = t.Output()
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	testkit.Must(t, cmd.Run())
	return "", false
}
