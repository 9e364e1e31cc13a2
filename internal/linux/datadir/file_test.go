package datadir_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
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

// A child process has a copy of each descriptor from its fork until its exec, and an open file keeps its blocks.
func TestAFailedWriteFreesItsSpaceWhileTheFileIsOpenElsewhere(t *testing.T) {
	var elsewhere *os.File
	broken := errors.New("broken")
	err := datadir.Write(filepath.Join(t.TempDir(), "f"), datadir.Options{}, func(f *os.File) (err error) {
		elsewhere, err = os.Open(f.Name())
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteString("half of the new")
		return errors.Join(err, broken)
	})
	defer elsewhere.Close()
	if !errors.Is(err, broken) {
		t.Error(err)
	}
	if left, err := io.ReadAll(elsewhere); err != nil || len(left) > 0 {
		t.Errorf("the removed file still has %q, %v", left, err)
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

func TestWriteCreatesTheFileWithItsMode(t *testing.T) {
	for _, durability := range []datadir.Durability{datadir.SyncAll, datadir.SyncContent, datadir.SyncNone} {
		path := filepath.Join(t.TempDir(), "f")
		if err := datadir.Write(path, datadir.Options{Mode: 0o700, Durability: durability}, datadir.Bytes([]byte("x"))); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o700 || info.Size() != 1 {
			t.Errorf("durability %d: got %v, %v", durability, info, err)
		}
	}
}

func TestWriteUsesTheGivenTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	temp := filepath.Join(dir, "unfinished")
	if err := os.WriteFile(temp, []byte("left by a crash"), 0o644); err != nil {
		t.Fatal(err)
	}
	err := datadir.Write(path, datadir.Options{Temp: temp}, func(f *os.File) error {
		if f.Name() != temp {
			t.Errorf("the temporary file is %s", f.Name())
		}
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("the target exists before it is complete: %v", err)
		}
		if _, err := f.WriteString("x"); err != nil {
			return err
		}
		_, err := f.ReadAt(make([]byte, 1), 0) // the file is open for reading too
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	wantOnlyFile(t, path, "x")
}

func TestUniqueWritersMayOverlap(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	opts := datadir.Options{Temp: filepath.Join(dir, "tmp-"), Unique: true}
	err := datadir.Write(path, opts, func(f *os.File) error {
		if !strings.HasPrefix(f.Name(), opts.Temp) {
			t.Errorf("the temporary file is %s", f.Name())
		}
		if _, err := f.WriteString("outer"); err != nil {
			return err
		}
		return datadir.Write(path, opts, datadir.Bytes([]byte("the inner writer")))
	})
	if err != nil {
		t.Fatal(err)
	}
	wantOnlyFile(t, path, "outer")

	broken := errors.New("broken")
	if err := datadir.Write(path, opts, func(*os.File) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("got %v, want the writer's error", err)
	}
	wantOnlyFile(t, path, "outer")
}

// wantOnlyFile checks the content of path, and that nothing else is in its directory.
func wantOnlyFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("read %q, %v; want %q", got, err, want)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("the directory holds %v, %v", entries, err)
	}
}
