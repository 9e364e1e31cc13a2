package looptest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
)

// NewDevice returns the path of a loop device that is all zeros. It applies testkit.RequireRoot.
func NewDevice(t testing.TB, size int64) string {
	testkit.RequireRoot(t)
	image := filepath.Join(t.TempDir(), "image")
	testkit.Must(t, os.WriteFile(image, nil, 0o600))
	testkit.Must(t, os.Truncate(image, size))
	device, err := loop.Attach(image)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Await(t, "the image is free", func() bool { return loop.Detach(image) == nil }) })
	return device
}
