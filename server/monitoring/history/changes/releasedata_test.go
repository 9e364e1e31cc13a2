package changes_test

import (
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestChangesOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		synctest.Test(t, func(t *testing.T) {
			app := releasedata.Read[releasedata.App](t, dir, "facts.json")
			time.Sleep(time.Until(app.Time.Add(time.Hour)))
			s := newServer(t)
			s.cfg.Dir = filepath.Join(dir, "server", "history", "changes")
			s.cfg.ClusterID = app.ClusterID
			s.cfg.Keys = encryption.NewHolder(releasedata.Read[encryption.Ring](t, dir, "server/keyring.json"))
			notes := namespace("notes")
			notes.UID = types.UID(app.NamespaceUID)
			s.Put(notes)
			s.start()
			defer s.stop()

			want := releasedata.Read[holtapi.HistoryPage](t, dir, "changes.json").Changes
			for _, change := range want { // the release showed a project's saved releases, with the passwords in them
				if change.Name == "holt-deploy-notes.releases" && len(change.Fields) > 0 {
					change.Fields[0] = change.Fields[0].WithoutValues()
				}
			}
			got := s.page(admin, "namespace=notes&fields=true&limit=2000").Changes
			got = slices.DeleteFunc(got, func(c holtapi.Change) bool { return c.Time.After(app.Time) })
			if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
				t.Errorf("%d changes (-release +this build):\n%s", len(want), diff)
			}
		})
	})
}
