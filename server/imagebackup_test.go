package server_test

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3/s3test"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

func TestImagesInBackups(t *testing.T) {
	t.Parallel()
	store := s3test.New(t)
	old := config(t, "old")
	old.S3 = store.Config
	old.SnapshotS3 = "s3://bucket/scheduled"
	old.SnapshotS3Images = true
	old.SnapshotInterval = time.Second
	old.SnapshotKeep = 1
	old.SnapshotS3Keep = 1
	stop := run(t, old)
	admin := adminOf(t, old)
	admin.pushImage(t, webImage, "1", "code")
	admin.pushImage(t, webImage, "gone", "old code")
	keyOf := func(content string) string {
		for _, key := range store.Keys() {
			if path.Base(key) == images.FileName(digestOf(content)) {
				return key
			}
		}
		return ""
	}
	eventually(t, func() bool { return keyOf("old code") != "" })
	deleted := time.Now()
	admin.must(t, "DELETE", webImage+"manifests/"+digestOf(manifestOf("old code")), "")
	eventually(t, func() bool { return keyOf("old code") == "" })
	if time.Since(deleted) < old.SnapshotInterval {
		t.Error("a blob has left S3 before the backups that name it")
	}
	scheduled := "s3://bucket/" + path.Dir(keyOf("code"))
	local := filepath.Join(t.TempDir(), "new")
	state := filepath.Join(t.TempDir(), "state")
	_, err := backup.NewClient(api(t, old)).Save(t.Context(), state, true, false)
	allSucceed(t, err)
	for i, folder := range []string{local, "s3://bucket", local} {
		c, err := imagebackup.NewClient(t.Context(), api(t, old), store.Config, folder, nil)
		allSucceed(t, err)
		if r, err := c.Save(t.Context()); err != nil || r.Blobs != []int{3, 3, 0}[i] {
			t.Fatalf("save %d has copied %+v: %v", i, r, err)
		}
	}
	store.Down.Store(true)
	admin.await(t, statusPath, "the pushed images in S3 are not up to date")
	stop()
	store.Down.Store(false)
	checkImagesComeBack(t, store, state, local, scheduled, "s3://bucket")
}

func checkImagesComeBack(t *testing.T, store *s3test.Store, state string, folders ...string) {
	c := config(t, "new")
	run(t, c)
	admin := adminOf(t, c)
	_, err := backup.NewClient(api(t, c)).Restore(t.Context(), state, encryption.Ring{})
	allSucceed(t, err)
	admin.await(t, statusPath, "the image holt.local/default/web:1 is missing")
	restore := func(folder string) error {
		copier, err := imagebackup.NewClient(t.Context(), api(t, c), store.Config, folder, nil)
		allSucceed(t, err)
		_, err = copier.Restore(t.Context())
		return err
	}
	for _, folder := range folders {
		allSucceed(t, restore(folder))
		admin.getsStatus(t, 200, "", "HEAD", webImage+"manifests/1", "")
		allSucceed(t, os.Remove(blobFiles("code", c)[0]))
		admin.getsStatus(t, 404, "", "HEAD", webImage+"manifests/1", "") // or a push would send nothing
	}
	allSucceed(t, os.WriteFile(filepath.Join(folders[0], images.FileName(digestOf("code"))), []byte("c0de"), 0o600))
	for folder, want := range map[string]string{folders[0]: "does not match its digest", t.TempDir(): "the directory has no file"} {
		if err := restore(folder); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	admin.pushImage(t, webImage, "1", "code")
	eventually(t, func() bool { return !strings.Contains(admin.must(t, "GET", statusPath, ""), "is missing") })
}
