package nstest

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// OwnMounts runs a top-level test again, in a process whose mounts are private and end with it. That process gets inside and
// an empty folder. The first process has to return from the test.
func OwnMounts(t *testing.T) (dir string, inside bool) {
	t.Helper()
	testkit.RequireRoot(t)
	const variable = "HOLT_TEST_MOUNTS_DIR"
	if dir := os.Getenv(variable); dir != "" {
		return dir, true
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), variable+"="+t.TempDir()), t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	testkit.Must(t, cmd.Run())
	return "", false
}
