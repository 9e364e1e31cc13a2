package volume

import (
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/deeptree"
)

func TestEveryWalkReachesTheBottomOfADeepVolumeCheaply(t *testing.T) {
	testkit.RequireRoot(t)
	dirs := LocalDirs{Dir: t.TempDir()}
	dir := dirs.Dir + "/v"
	testkit.Must(t, syscall.Mkdir(dir, 0o755))
	bottom := deeptree.Create(t, dir, 1000)
	empty := DiskUsage(t.Context(), dir)
	testkit.Must(t, bottom.WriteFile("data", make([]byte, 1<<20), 0o600))

	t.Run("size", func(t *testing.T) {
		deeptree.Cheaply(t, func() {
			if grown := DiskUsage(t.Context(), dir) - empty; grown < 1<<20 {
				t.Errorf("a file of 1 MiB adds %d bytes", grown)
			}
		})
	})
	t.Run("fsGroup", func(t *testing.T) {
		deeptree.Cheaply(t, func() { testkit.Must(t, setGroup(t.Context(), dir, 70, corev1.FSGroupChangeAlways)) })
		info, err := bottom.Stat("data")
		testkit.Must(t, err)
		if group := info.Sys().(*syscall.Stat_t).Gid; group != 70 || info.Mode() != 0o660 {
			t.Errorf("the file has the group %d and the mode %s", group, info.Mode())
		}
	})
	t.Run("unmount", func(t *testing.T) {
		deeptree.Cheaply(t, func() { testkit.Must(t, mounts.DetachAll(t.Context(), dir)) })
	})
	t.Run("remove", func(t *testing.T) {
		deeptree.Cheaply(t, func() { testkit.Must(t, dirs.Remove("v")) })
		if left := children(dirs.Dir); len(left) > 0 {
			t.Errorf("%q is left", left)
		}
	})
}
