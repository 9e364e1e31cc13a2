package server_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

func TestImagesComeBackFromAnOldServersDirectory(t *testing.T) {
	t.Parallel()
	old := config(t, "old")
	stop := run(t, old)
	adminOf(t, old).pushImage(t, webImage, "1", "code")
	state := filepath.Join(t.TempDir(), "state")
	_, err := backup.NewClient(api(t, old)).Save(t.Context(), state, true, false)
	testkit.Must(t, err)
	stop()
	dir := filepath.Join(old.DataDir, "images")
	damaged := filepath.Join(dir, "0") // a namespace that sorts first, so its copy is tried first
	testkit.Must(t, os.Mkdir(damaged, 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(damaged, images.FileName(digestOf("code"))), []byte("c0de"), 0o600))

	c := config(t, "new")
	run(t, c)
	_, err = backup.NewClient(api(t, c)).Restore(t.Context(), state, encryption.Ring{})
	testkit.Must(t, err)
	copier, err := imagebackup.NewClient(t.Context(), api(t, c), s3.Config{}, dir, nil)
	testkit.Must(t, err)
	result, err := copier.Restore(t.Context())
	if err != nil || result.Blobs != 3 {
		t.Fatalf("copied %+v: %v", result, err)
	}
	adminOf(t, c).getsStatus(t, 200, "", "HEAD", webImage+"manifests/1", "")
}
