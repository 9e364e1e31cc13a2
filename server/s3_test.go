package server_test

import (
	"io"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

func TestScheduledBackupsToS3(t *testing.T) {
	t.Parallel()
	store := s3test.New(t)
	c := config(t, "s1")
	c.SnapshotInterval = time.Second
	c.SnapshotKeep = 100
	c.SnapshotS3 = "s3://bucket/prod/"
	c.SnapshotS3Keep = 3
	c.S3 = store.Config
	store.Down.Store(true)
	run(t, c)
	cl := api(t, c)
	shows := func(path, text string) bool {
		body, err := cl.Stream(t.Context(), client.Request{Method: http.MethodGet, Path: path})
		if err != nil {
			return false
		}
		defer body.Close()
		all, err := io.ReadAll(body)
		return err == nil && strings.Contains(string(all), text)
	}
	var local []backup.Entry
	eventually(t, func() bool {
		var err error
		local, err = backup.NewClient(cl).List(t.Context())
		return err == nil && len(local) >= 2
	})
	eventually(t, func() bool {
		return shows("/metrics", `holt_backup_failing{target="s3"} 1`) && shows("/metrics", `holt_backup_failing{target="disk"} 0`) &&
			shows(holtapi.PathOverview, "the backup could not be copied to its location")
	})

	const old = "holt-20000101T000000Z.snapshot"
	own := path.Join("prod", local[0].Cluster[:16], "s1")
	foreign := []string{"prod/other/s1/" + old, own + "0/" + old, own + "/archive/" + old, own + "/by-hand.holt", own + "/by-hand-2.holt"}
	for _, key := range append(foreign, own+"/"+old) {
		store.Put(key, "content")
	}
	store.Down.Store(false)
	var keys string
	eventually(t, func() bool {
		keys = strings.Join(store.Keys(), " ")
		return strings.Count(keys, own+"/holt-") == 3 && !strings.Contains(keys, own+"/"+old)
	})
	for _, key := range foreign {
		if !strings.Contains(keys, key) {
			t.Errorf("%s was deleted", key)
		}
	}
	eventually(t, func() bool { return shows("/metrics", `holt_backup_failing{target="s3"} 0`) })
}
