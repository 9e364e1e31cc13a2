package node

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheNodeReportsWhetherItRunsInAUserNamespace(t *testing.T) {
	if got := inUserNamespace(filepath.Join(t.TempDir(), "missing")); got != nil {
		t.Errorf("got %t for a namespace that cannot be read", *got)
	}
	link, err := os.Readlink("/proc/self/ns/user")
	if err != nil {
		t.Fatal(err)
	}
	want := link != "user:[4026531837]"
	got := systemInfo("test").RunningInUserNamespace
	if got == nil || *got != want {
		t.Errorf("in the namespace %s, runningInUserNamespace is not %t", link, want)
	}
}
