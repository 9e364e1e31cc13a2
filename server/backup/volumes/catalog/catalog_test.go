package catalog_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

func id(n int) string { return fmt.Sprintf("%012x", n) }

func hour(n int) time.Time { return time.Date(2030, 1, 1, n, 0, 0, 0, time.UTC) }

// backup is taken at hour n, and has a volume for each repository.
func backup(n int, repositories ...string) *catalog.Backup {
	b := &catalog.Backup{ID: id(n), Taken: hour(n)}
	for _, name := range repositories {
		b.Volumes = append(b.Volumes, catalog.Volume{Name: catalog.VolumeOf(name), Repository: name, Snapshot: fmt.Sprintf("%064x", n)})
	}
	return b
}

func newLocation(t *testing.T) location.Location {
	dir, err := location.Open(s3.Config{}, t.TempDir())
	testkit.Must(t, err)
	return dir
}

// put changes a file behind the catalog's back.
func put(t *testing.T, dir location.Location, name, content string) {
	path := dir.Address("_catalog/" + name)
	testkit.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testkit.Must(t, os.WriteFile(path, []byte(content), 0o600))
}

func encoded(value any) string {
	text, _ := json.Marshal(value) // the tests' values are valid
	return string(text)
}

func loaded(t *testing.T, dir location.Location) *catalog.Catalog {
	c := catalog.New(dir)
	testkit.Must(t, c.Load(t.Context()))
	return c
}

func hours(entries []catalog.Entry) (all []int) {
	for _, entry := range entries {
		all = append(all, entry.Backup.Taken.Hour())
	}
	return all
}

func TestBackupsKeepTheirOrderWhenTheClockIsSetBack(t *testing.T) {
	dir := newLocation(t)
	first := loaded(t, dir)
	testkit.Must(t, first.Add(t.Context(), backup(5, "a")))
	testkit.Must(t, first.Add(t.Context(), backup(9, "a", "b")))
	next := loaded(t, dir)
	testkit.Must(t, next.Add(t.Context(), backup(2, "a")))
	for _, c := range []*catalog.Catalog{next, loaded(t, dir)} {
		if got := hours(c.Contents().Of("a")); !slices.Equal(got, []int{2, 9, 5}) {
			t.Errorf("got the order %v", got)
		}
	}
}

func TestAtPrefersAGoodBackup(t *testing.T) {
	c := loaded(t, newLocation(t))
	for _, b := range []*catalog.Backup{backup(1, "a"), backup(3, "a_2"), backup(5, "a_2"), backup(7, "a")} {
		testkit.Must(t, c.Add(t.Context(), b))
	}
	testkit.Must(t, c.UpdateRepository(t.Context(), "a", func(r *catalog.Repository) { r.Damage = "a pack is missing" }))
	for at, want := range map[time.Time]string{hour(0): "", hour(2): id(1), hour(3): id(3), hour(4): id(3), hour(8): id(5), {}: id(5)} {
		got, found := c.Contents().At("a", at)
		if got.Backup.ID != want || found != (want != "") || got.Damaged != (want == id(1)) {
			t.Errorf("at %s: got %+v, want %q", at, got, want)
		}
	}
	if last, _ := c.Contents().LastGood("a"); last.Backup.ID != id(5) {
		t.Errorf("the last good backup is %s", last.Backup.ID)
	}
	if got := c.Contents().RepositoryNames(); !slices.Equal(got, []string{"a", "a_2"}) {
		t.Errorf("got the repositories %v, want also the one without a record", got)
	}
}

func TestDamagedFilesAreReportedAndForeignOnesIgnored(t *testing.T) {
	dir := newLocation(t)
	badSnapshot := backup(6, "a")
	badSnapshot.Volumes[0].Snapshot = "--help"
	damaged := map[string]string{
		"backup-" + id(2) + ".json": encoded(backup(2, "a"))[:20],
		"backup-" + id(3) + ".json": encoded(backup(1, "a")),
		"backup-" + id(4) + ".json": encoded(backup(4, "../a")),
		"backup-" + id(5) + ".json": encoded(backup(5)),
		"backup-" + id(6) + ".json": encoded(badSnapshot),
		"repository-a.json":         `{"name":"a","expired":["../config"]}`,
		"repository-b.json":         "null",
	}
	for name, content := range damaged {
		put(t, dir, name, content)
	}
	for _, foreign := range []string{"notes.txt", "other.json", "backup-old.json", "backup-" + id(7) + ".json.bak"} {
		put(t, dir, foreign, "?")
	}
	put(t, dir, "backup-"+id(1)+".json", `{"fromALaterRelease":1,`+encoded(backup(1, "a"))[1:])

	c := loaded(t, dir)
	testkit.Must(t, c.Add(t.Context(), backup(8, "a")))
	if got := hours(c.Contents().Of("a")); !slices.Equal(got, []int{8, 1}) || len(c.Contents().Unreadable) != len(damaged) {
		t.Errorf("got the backups %v, and the errors %v", got, c.Contents().Unreadable)
	}
	for name := range damaged {
		if !strings.Contains(fmt.Sprint(c.Contents().Unreadable), name) {
			t.Errorf("no error has the name %s", name)
		}
	}
}

func TestLoadSeesTheChangesOfOthers(t *testing.T) {
	dir := newLocation(t)
	writer := loaded(t, dir)
	for n := range 3 {
		testkit.Must(t, writer.Add(t.Context(), backup(n, "a", "b")))
	}
	reader := loaded(t, dir)
	before := reader.Contents()
	testkit.Must(t, writer.Remove(t.Context(), id(0)))
	testkit.Must(t, writer.RemoveFrom(t.Context(), id(1), "b"))
	testkit.Must(t, writer.UpdateRepository(t.Context(), "a", func(r *catalog.Repository) { r.Keys["key"] = "file" }))
	testkit.Must(t, reader.Load(t.Context()))
	after := reader.Contents()
	if !slices.Equal(hours(after.Of("a")), []int{2, 1}) || !slices.Equal(hours(after.Of("b")), []int{2}) || after.Repositories["a"].Keys["key"] != "file" {
		t.Errorf("got %+v", after)
	}
	if len(before.Backups) != 3 || len(before.Backups[id(1)].Volumes) != 2 {
		t.Errorf("earlier contents have changed to %+v", before)
	}
}

func TestAFailureChangesNothing(t *testing.T) {
	var writeErr error
	dir := newLocation(t)
	c := loaded(t, dir.Guarded(func(context.Context) error { return writeErr }))
	testkit.Must(t, c.Add(t.Context(), backup(1, "a")))
	testkit.Must(t, c.UpdateRepository(t.Context(), "a", func(r *catalog.Repository) { r.Keys["key"] = "file" }))
	before := encoded(c.Contents())
	expectFailure := func(what string, err error) {
		if after := encoded(c.Contents()); err == nil || after != before {
			t.Errorf("%s: got %v and %.500s", what, err, after)
		}
	}
	huge := backup(2, "a")
	huge.Node = strings.Repeat("n", 1<<20)
	expectFailure("a backup that could not be read back", c.Add(t.Context(), huge))
	expectFailure("an invalid backup", c.Add(t.Context(), backup(2, "a/b")))
	writeErr = errors.New("the bucket is full")
	expectFailure("Add", c.Add(t.Context(), backup(2, "a")))
	expectFailure("Remove", c.Remove(t.Context(), id(1)))
	expectFailure("UpdateRepository", c.UpdateRepository(t.Context(), "a", func(r *catalog.Repository) { clear(r.Keys) }))
	testkit.Must(t, os.RemoveAll(dir.String()))
	expectFailure("Load without the directory", c.Load(t.Context()))
}

func FuzzLoad(f *testing.F) {
	f.Add(encoded(backup(1, "a", "b_2")), `{"name":"a","keys":{"k":"f"},"expired":["`+strings.Repeat("0", 64)+`"]}`)
	f.Add(encoded(backup(1, "..")), `{"name":"b"}`)
	f.Add(`{"volumes":[{"spec":{"resources":{"requests":{"storage":"1e"}}}}]}`, "")
	f.Fuzz(func(t *testing.T, backupFile, repositoryFile string) {
		dir := newLocation(t)
		put(t, dir, "backup-"+id(1)+".json", backupFile)
		put(t, dir, "repository-a.json", repositoryFile)
		c := loaded(t, dir)
		contents := c.Contents()
		if len(contents.Backups)+len(contents.Repositories)+len(contents.Unreadable) != 2 {
			t.Errorf("a file is neither listed nor reported: %+v", contents)
		}
		for _, name := range contents.RepositoryNames() {
			if !filepath.IsLocal(name) || filepath.Base(name) != name || strings.ContainsAny(name[:1], "._") {
				t.Errorf("%q is not a directory of its own", name)
			}
			snapshots := slices.Clone(contents.Repositories[name].Expired)
			for _, entry := range contents.In(name) {
				snapshots = append(snapshots, entry.Volume.Snapshot)
			}
			if slices.ContainsFunc(snapshots, func(snapshot string) bool { return !restic.IsID(snapshot) }) {
				t.Errorf("got the snapshots %q", snapshots)
			}
		}
		testkit.Must(t, c.Load(t.Context()))
		if !reflect.DeepEqual(contents.Backups, c.Contents().Backups) || !reflect.DeepEqual(contents.Repositories, c.Contents().Repositories) {
			t.Errorf("the second Load has changed %+v to %+v", contents, c.Contents())
		}
	})
}
