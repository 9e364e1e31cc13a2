package datadir_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/linux/datadir"
)

func TestWriteFileReplaces(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := os.WriteFile(path+".new", []byte("a longer half of a crashed write"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "a longer two", "3"} {
		if err := datadir.WriteFile(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Fatalf("read %q, %v; want %q", got, err, text)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("%d files are left, %v", len(entries), err)
	}
}

func TestWriteFileKeepsTheOldOneWhenItFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := os.Mkdir(path, 0o700); err != nil { // a folder cannot be replaced by a file
		t.Fatal(err)
	}
	if err := datadir.WriteFile(path, []byte("x")); err == nil {
		t.Error("a folder was replaced")
	}
	if _, err := os.Stat(path + ".new"); !os.IsNotExist(err) {
		t.Errorf("the half is left: %v", err)
	}
}

func TestReplaceKeepsTheOldOneWhenWritingFails(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := datadir.WriteFile(path, []byte("old")); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	err := datadir.Replace(path, func(w io.Writer) error {
		_, err := io.WriteString(w, "half of the new")
		return errors.Join(err, broken)
	})
	if !errors.Is(err, broken) {
		t.Error(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "old" {
		t.Errorf("read %q, %v", got, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("%d files are left, %v", len(entries), err)
	}
}

func TestSecretsStayOutOfAnExistingHalf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	public := filepath.Join(t.TempDir(), "public")
	if err := errors.Join(os.WriteFile(public, nil, 0o644), os.Symlink(public, path+".new"), datadir.WriteFile(path, []byte("secret"))); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(public); err != nil || len(got) > 0 {
		t.Errorf("the link's target has %q: %v", got, err)
	}
	if info, err := os.Lstat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("want a private file, got %v, %v", info, err)
	}
}
