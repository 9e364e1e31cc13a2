package volume_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/testkit"
)

// After a successful Unmount the caller deletes the pod's directory recursively, so Unmount must not overlook a mount.
func TestUnmountFailsIfADirectoryCannotBeListed(t *testing.T) {
	for _, unreadable := range []string{"pod", "kubelet/pods/uid", "kubelet/pods/uid/volumes"} {
		t.Run(unreadable, func(t *testing.T) {
			root := t.TempDir()
			podDir := filepath.Join(root, "pod")
			var node volume.Node
			node.Paths.Kubelet = filepath.Join(root, "kubelet")
			set := volume.New(node, "uid", filepath.Join(podDir, "volumes"), func() {}, slog.New(slog.DiscardHandler))

			// Not even root can list a link that points to itself.
			loop := filepath.Join(root, unreadable)
			testkit.Must(t, os.MkdirAll(filepath.Dir(loop), 0o700))
			testkit.Must(t, os.Symlink(loop, loop))
			if err := set.Unmount(t.Context(), podDir); !errors.Is(err, unix.ELOOP) {
				t.Errorf("got %v, want ELOOP", err)
			}

			testkit.Must(t, os.Remove(loop))
			testkit.Must(t, set.Unmount(t.Context(), podDir))
		})
	}
}
