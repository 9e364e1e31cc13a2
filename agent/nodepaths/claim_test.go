package nodepaths_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
)

// The agent deletes the pods' directories in a directory that it has claimed.
func TestADirectoryWhosePodsCannotBeListedIsNotFree(t *testing.T) {
	dir := t.TempDir()
	pods := filepath.Join(dir, "pods")
	testkit.Must(t, os.Symlink(pods, pods))
	if err := nodepaths.Directories()[0].Taken(dir, t.TempDir()); !errors.Is(err, unix.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
}

// holt reset deletes the directories of all pods if the agent has the kubelet directory for itself.
func TestADirectoryThatCannotBeListedMayHaveAKubelet(t *testing.T) {
	dataDir := t.TempDir()
	paths := nodepaths.Paths{Kubelet: t.TempDir()}
	testkit.Must(t, os.WriteFile(filepath.Join(paths.Kubelet, nodepaths.Mark), []byte(dataDir), 0o600))
	if !paths.HasOwnKubelet(dataDir) {
		t.Fatal("the agent does not own the directory that it has marked")
	}

	testkit.Must(t, os.Chmod(paths.Kubelet, 0o300))
	defer func() { testkit.Must(t, os.Chmod(paths.Kubelet, 0o700)) }()
	testkit.Must(t, thread.Run(func() error {
		if os.Geteuid() == 0 { // without capabilities, the mode applies to root too
			var none [2]unix.CapUserData
			testkit.Must(t, unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]))
		}
		if paths.HasOwnKubelet(dataDir) {
			t.Error("a directory that cannot be listed counts as having no kubelet")
		}
		return nil
	}))
}
