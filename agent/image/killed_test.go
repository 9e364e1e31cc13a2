package image_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// victimSpec is the environment variable by which the test's program becomes a process that is killed at work.
const victimSpec = "HOLT_TEST_VICTIM"

type victimWork struct{ Root, Pull string }

// victim pulls an image, or removes all if there is none to pull, until a failpoint ends it.
func victim(spec string) int {
	var w victimWork
	err := json.Unmarshal([]byte(spec), &w)
	var s *image.Store
	if err == nil {
		s, err = image.Open(w.Root, image.Options{MinAge: time.Nanosecond}, slog.New(slog.DiscardHandler))
	}
	if err == nil && w.Pull != "" {
		_, err = s.Pull(context.Background(), w.Pull, image.Auth{})
	} else if err == nil {
		_, err = s.Prune(context.Background())
	}
	fmt.Fprintln(os.Stderr, "the process was not killed:", err)
	return 1
}

func killAt(t *testing.T, point failpoint.Point, w victimWork) {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), victimSpec+"="+string(toJSON(t, w)), "HOLT_FAILPOINT="+string(point))
	said, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if !errors.As(err, &ended) || ended.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Fatalf("not killed at %s: %v\n%s", point, err, said)
	}
}

// onlyWhole checks that a store has nothing but whole images: no work of old, and no layer without an image.
func onlyWhole(t *testing.T, root string, s *image.Store) {
	t.Helper()
	used := map[string]bool{}
	for _, img := range s.List() {
		for _, l := range img.Layers {
			used[strings.TrimPrefix(l, "sha256:")] = true
		}
	}
	for _, l := range entriesOf(t, filepath.Join(root, "layers")) {
		if !used[l] {
			t.Errorf("the layer %s has no image", l)
		}
		delete(used, l)
	}
	if left := entriesOf(t, filepath.Join(root, "tmp")); len(left) > 0 || len(used) > 0 {
		t.Errorf("tmp holds %v; missing layers: %v", left, used)
	}
}

func TestAProcessThatIsKilledWhileItPulls(t *testing.T) {
	testkit.RequireFailpoints(t)
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", "a")), tarOf(t, file("b", "b")), tarOf(t, file("c", "c")))
	for _, point := range failpoint.Pulling {
		t.Run(string(point), func(t *testing.T) {
			root := t.TempDir()
			killAt(t, point, victimWork{root, r.host + "/x:1"})
			s := openStore(t, root, quick)
			onlyWhole(t, root, s)
			img, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{})
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(entriesOf(t, mount(t, s, img)), ""); got != "abc" {
				t.Errorf("files %q", got)
			}
		})
	}
}

func TestAProcessThatIsKilledWhileItRemoves(t *testing.T) {
	testkit.RequireFailpoints(t)
	r := startRegistry(t)
	base := tarOf(t, file("base", "base"))
	r.pushed(t, "idle:1", base, tarOf(t, file("idle", "x")))
	r.pushed(t, "used:1", base, tarOf(t, file("used", "x")))
	for _, point := range failpoint.Removing {
		t.Run(string(point), func(t *testing.T) {
			root := t.TempDir()
			s := openStore(t, root, quick)
			for _, name := range []string{"/idle:1", "/used:1"} {
				if _, err := s.Pull(t.Context(), r.host+name, image.Auth{}); err != nil {
					t.Fatal(err)
				}
			}
			img, _ := s.Lookup(r.host + "/used:1")
			rootfs := mount(t, s, img)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			killAt(t, point, victimWork{Root: root})
			s = openStore(t, root, quick)
			onlyWhole(t, root, s)
			if got := names(s); len(got) != 1 || got[0] != "used:1" {
				t.Errorf("left are %v", got)
			}
			if got := mustRead(t, filepath.Join(rootfs, "base")); got != "base" {
				t.Errorf("the mounted image holds %q", got)
			}
		})
	}
}
