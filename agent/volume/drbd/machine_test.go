package drbd

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestNoCopyIsAttachedOrConnectedWhileSELinuxEnforces(t *testing.T) {
	t.Setenv("PATH", "") // no command may reach the machine's DRBD
	original := selinuxMode
	t.Cleanup(func() { selinuxMode = original })
	selinuxMode = t.TempDir()
	if CheckSELinux() == nil {
		t.Error("an unreadable mode is taken for permissive")
	}
	selinuxMode += "/enforce"
	testkit.Must(t, CheckSELinux())
	testkit.Must(t, os.WriteFile(selinuxMode, []byte("0"), 0o600))
	testkit.Must(t, CheckSELinux())

	testkit.Must(t, os.WriteFile(selinuxMode, []byte("1"), 0o600))
	for _, command := range []Command{Attach, Connect} {
		// ErrDisk would make the leader replace the copy.
		err := new(Engine).Do(command, Resource{})
		if err == nil || !strings.Contains(err.Error(), "setenforce 0") || errors.Is(err, ErrDisk) {
			t.Errorf("%s: %v", command, err)
		}
	}
}
