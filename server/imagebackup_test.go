package server_test

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server"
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
			if strings.HasPrefix(path.Base(key), images.FileName(digestOf(content))) {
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
		c.Plain = folder == local
		if r, err := c.Save(t.Context()); err != nil || r.Blobs != []int{3, 3, 0}[i] {
			t.Fatalf("save %d has copied %+v: %v", i, r, err)
		}
	}
	store.Down.Store(true)
	admin.await(t, statusPath, "the pushed images in S3 are not up to date")
	stop()
	store.Down.Store(false)
	checkImagesComeBack(t, store, ringOf(t, old), state, local, scheduled, "s3://bucket")
}

func checkImagesComeBack(t *testing.T, store *s3test.Store, ring encryption.Ring, state string, folders ...string) {
	c := config(t, "new")
	run(t, c)
	admin := adminOf(t, c)
	_, err := backup.NewClient(api(t, c)).Restore(t.Context(), state, encryption.Ring{})
	allSucceed(t, err)
	admin.await(t, statusPath, "the image holt.local/default/web:1 is missing")
	var keyring encryption.Ring
	restore := func(folder string) error {
		copier, err := imagebackup.NewClient(t.Context(), api(t, c), store.Config, folder, nil)
		allSucceed(t, err)
		copier.Ring = keyring
		_, err = copier.Restore(t.Context())
		return err
	}
	for _, encrypted := range folders[1:] {
		if err := restore(encrypted); err == nil || !strings.Contains(err.Error(), "--keyring") {
			t.Errorf("%s with another cluster's keys: %v", encrypted, err)
		}
	}
	keyring = ring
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

func TestImagesComeBackFromTheBackupDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backups")
	allSucceed(t, os.Mkdir(dir, 0o700))
	all := []server.Config{config(t, "s1"), config(t, "s2")}
	for i := range all {
		c := &all[i]
		c.BackupTo = dir
		c.VolumeBackups = volumebackup.DefaultPolicy
		c.SnapshotInterval = 2 * time.Second
		c.SnapshotKeep = 1
		c.SnapshotS3Keep = 100
		if i > 0 {
			c.Token = readToken(t, all[0], "server-token")
			c.Join = []string{"https://" + hostPort(all[0])}
		}
		run(t, *c)
	}
	admin := adminOf(t, all[0])
	admin.pushImage(t, webImage, "1", "code")
	eventually(t, func() bool {
		states, _ := filepath.Glob(dir + "/*/s2/holt-*.snapshot") // the patterns are valid
		layers, _ := filepath.Glob(dir + "/*/_images/*.enc")
		return len(states) > 0 && len(layers) == 3 && len(blobFiles("code", all...)) == 2
	})

	allSucceed(t, os.Rename(dir, dir+".unmounted"))
	for _, file := range blobFiles("code", all...) {
		allSucceed(t, os.Remove(file))
	}
	admin.pushImage(t, webImage, "2", "new code") // makes the servers look at their files
	if status := admin.await(t, statusPath, "is restoring 1 of the pushed images from "+dir); strings.Contains(status, "web:1 is missing") {
		t.Errorf("the image counts as lost: %s", status)
	}
	admin.await(t, statusPath, "the pushed images in "+dir)
	allSucceed(t, os.Rename(dir+".unmounted", dir))
	follower := leaders(t, all)[1]
	if got := adminOf(t, follower).must(t, "GET", webImage+"blobs/"+digestOf("code"), ""); got != "code" {
		t.Errorf("the pull gets %q", got)
	}
	eventually(t, func() bool { return len(blobFiles("code", all...)) == 2 })
}
