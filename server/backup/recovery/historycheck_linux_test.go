package recovery

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

func TestADrillChecksPointsAndTheBackupsOfDeletedClaims(t *testing.T) {
	restictest.Require(t)
	ctx := t.Context()
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	files, err := location.Open(s3.Config{}, t.TempDir())
	testkit.Must(t, err)
	store := volumes.NewStore(files, restic.Runner{TempDir: t.TempDir()})
	save := func(name, content string) (snapshot string) {
		repo := store.Repository(name)
		password := repository.Password(ring.Keys()[0], name)
		_, err := repo.Init(ctx, password)
		testkit.Must(t, err)
		session := repo.NewSession(repository.Append)
		summary, err := repo.Restic.Run(ctx, restic.Command{Args: []string{"backup", "--stdin", "--stdin-filename=" + volumebackup.DumpName},
			Repository: session, Credentials: restic.Credentials{Password: password}, Stdin: strings.NewReader(content)})
		testkit.Must(t, err)
		testkit.Must(t, session.Commit(ctx, summary.Snapshot))
		return summary.Snapshot
	}
	backup := catalog.Backup{ID: catalog.NewID(), Namespace: "shop",
		Volumes: []catalog.Volume{{Name: "pv", Claim: "db", Repository: "pv", Snapshot: save("pv", "rows")}}}
	testkit.Must(t, store.Catalog.Add(ctx, &backup))
	var saved holtapi.SavedNamespace
	saved.Namespace.Name = "shop"
	saved.Namespace.UID = "uid"
	objects, err := json.Marshal(saved)
	testkit.Must(t, err)
	point := catalog.Point{ID: catalog.NewID(), Namespace: "shop", NamespaceUID: "uid", Repository: catalog.ObjectsOf("uid"), Finished: true,
		Claims: []catalog.PointClaim{{Name: "db", Volume: "pv", Backup: backup.ID}}}
	point.Snapshot = save(point.Repository, string(objects))
	testkit.Must(t, store.Catalog.AddPoint(ctx, &point))

	check := DataCheck{BackupChoice: BackupChoice{Keys: ring}}
	if got, problems := check.checkHistory(ctx, store); got.IntactBackups != 1 || got.IntactPoints != 1 || len(problems) > 0 {
		t.Errorf("got %+v and the problems %q", got, problems)
	}
	testkit.Must(t, os.RemoveAll(store.Repository("pv").Files.Address("data")))
	got, problems := check.checkHistory(ctx, store)
	if got.IntactBackups != 0 || got.IntactPoints != 0 || len(problems) != 1 || !strings.Contains(problems[0], "PVC shop/db") {
		t.Errorf("without the data, got %+v and the problems %q", got, problems)
	}
}
