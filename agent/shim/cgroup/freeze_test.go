package cgroup

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// TestEachFreezer uses every freezer of the machine on its own, so a machine with both versions of cgroups tests both.
func TestEachFreezer(t *testing.T) {
	testkit.RequireRoot(t)
	all, err := mounted()
	testkit.Must(t, err)
	for _, m := range all {
		if m.v2 || m.has("freezer") {
			t.Run(fmt.Sprintf("v2=%t", m.v2), func(t *testing.T) { testFreezer(t, m) })
		}
	}
}

func testFreezer(t *testing.T, m mount) {
	host := &Group{path: fmt.Sprintf("/holt-freeze-test-%d", os.Getpid()), mounts: []mount{m}}
	pod := host.Child("pod")
	echo := exec.Command("cat")
	in, err := echo.StdinPipe()
	testkit.Must(t, err)
	out, childOut, err := os.Pipe()
	testkit.Must(t, err)
	defer out.Close()
	defer childOut.Close()
	echo.Stdout = childOut
	testkit.Must(t, echo.Start())
	defer func() {
		testkit.Must(t, host.Kill(t.Context()))
		_ = echo.Process.Kill()
		_ = echo.Wait()
		testkit.Must(t, host.Remove(t.Context()))
	}()
	testkit.Must(t, pod.Child("container").Add(echo.Process.Pid))
	answersWithin := func(timeout time.Duration) bool {
		testkit.Must(t, out.SetReadDeadline(time.Now().Add(timeout)))
		_, err := out.Read(make([]byte, 1))
		return err == nil
	}

	testkit.Must(t, pod.Freeze(t.Context()))
	_, err = io.WriteString(in, "x")
	testkit.Must(t, err)
	if frozen, err := pod.Frozen(); !frozen || err != nil || answersWithin(100*time.Millisecond) {
		t.Fatalf("the process runs in a frozen group (Frozen = %t, %v)", frozen, err)
	}
	testkit.Must(t, host.Freeze(t.Context()))
	testkit.Must(t, pod.Thaw())
	if answersWithin(100 * time.Millisecond) {
		t.Fatal("thawing a pod has thawed its frozen host")
	}
	testkit.Must(t, host.Thaw())
	if frozen, err := pod.Frozen(); frozen || err != nil || !answersWithin(time.Minute) {
		t.Fatalf("the process does not run after the thaw (Frozen = %t, %v)", frozen, err)
	}
}
