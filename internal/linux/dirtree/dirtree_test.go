package dirtree_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/deeptree"
)

func TestAWalkIsSortedAndFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.MkdirAll(dir+"/b/inner", 0o700))
	testkit.Must(t, os.WriteFile(dir+"/c", nil, 0o600))
	testkit.Must(t, os.Symlink("b", dir+"/a"))
	var got []string
	testkit.Must(t, dirtree.Walk(t.Context(), dir, dirtree.Visitor{
		Enter: func(e dirtree.Entry) (bool, error) {
			got = append(got, e.Path())
			return true, nil
		},
		Leave: func(e dirtree.Entry) error {
			got = append(got, "left "+e.Path())
			return nil
		},
	}))
	want := []string{".", "./a", "./b", "./b/inner", "left ./b/inner", "left ./b", "./c", "left ."}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAMovedDirectoryDoesNotLeadOutOfTheTree(t *testing.T) {
	dir := t.TempDir()
	deep := filepath.Join(dir, strings.Repeat("d/", 50), "moved")
	testkit.Must(t, os.MkdirAll(deep+"/last", 0o700))
	err := dirtree.Walk(t.Context(), dir, dirtree.Visitor{Enter: func(e dirtree.Entry) (bool, error) {
		if e.Name == "last" {
			return false, os.Rename(deep, dir+"/moved")
		}
		return true, nil
	}})
	if err == nil || !strings.Contains(err.Error(), "was moved") {
		t.Errorf("got %v", err)
	}
}

func TestKeepGoingVisitsTheRestAndReturnsTheFirstError(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.Mkdir(dir+"/a", 0o700))
	testkit.Must(t, os.Mkdir(dir+"/b", 0o700))
	last := ""
	err := dirtree.Walk(t.Context(), dir, dirtree.Visitor{KeepGoing: true, Enter: func(e dirtree.Entry) (bool, error) {
		last = e.Name
		if e.Name == "." {
			return true, nil
		}
		return false, errors.New(e.Name)
	}})
	if err == nil || err.Error() != "a" || last != "b" {
		t.Errorf("the walk ended at %q with %v", last, err)
	}
}

func TestRemoveAllTakesAnyDepthAndKeepsWhatLinksPointTo(t *testing.T) {
	outside := t.TempDir()
	testkit.Must(t, os.WriteFile(outside+"/kept", nil, 0o600))
	dir := t.TempDir()
	bottom := deeptree.Create(t, dir, 1500)
	testkit.Must(t, bottom.Symlink(outside, "link"))
	link := filepath.Join(t.TempDir(), "link")
	testkit.Must(t, os.Symlink(outside, link))
	for _, path := range []string{dir, link, dir + "/missing"} {
		deeptree.Cheaply(t, func() { testkit.Must(t, dirtree.RemoveAll(path)) })
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", path, err)
		}
	}
	_, err := os.Stat(outside + "/kept")
	testkit.Must(t, err)
}
