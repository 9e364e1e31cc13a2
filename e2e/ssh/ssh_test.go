package ssh

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

func TestInstallIsInterruptedResumedAndExtended(t *testing.T) {
	testkit.Slow(t)
	testkit.RequireRoot(t)
	programs, err := harness.FindPrograms()
	testkit.Must(t, err)
	openSSH := filepath.Join(filepath.Dir(programs.Holt), "openssh")
	if _, err := os.Stat(openSSH); err != nil {
		t.Fatalf("%v; run make bin/openssh", err)
	}
	scripts, err := filepath.Abs("testdata")
	testkit.Must(t, err)
	cgroup := "holt-ssh-test-" + strconv.Itoa(os.Getpid())
	t.Cleanup(func() { removeCgroups(t, cgroup) })

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	// The script is the first process of its PID namespace, so all machines stop when it exits.
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", scripts+"/laptop.sh")
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOLT=" + programs.Holt, "SCRIPTS=" + scripts, "CGROUP=" + cgroup, "OPENSSH=" + openSSH}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

// removeCgroups removes the cgroups that the agents have created, in either version of the hierarchy.
func removeCgroups(t *testing.T, name string) {
	roots, err := filepath.Glob("/sys/fs/cgroup/*/" + name)
	testkit.Must(t, err)
	for _, root := range append(roots, "/sys/fs/cgroup/"+name) {
		var dirs []string
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err // the root may not exist
		})
		for _, dir := range slices.Backward(dirs) {
			if err := os.Remove(dir); err != nil {
				t.Error(err)
			}
		}
	}
}
