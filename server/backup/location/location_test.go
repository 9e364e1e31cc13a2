package location_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

func open(t *testing.T, config s3.Config, address string) location.Location {
	t.Helper()
	l, err := location.Open(config, address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestBucketsAndDirectoriesBehaveAlike(t *testing.T) {
	config := s3test.New(t).Config
	for kind, address := range map[string]string{"bucket": "s3://bucket/holt/", "directory": t.TempDir()} {
		t.Run(kind, func(t *testing.T) {
			ctx := t.Context()
			root := open(t, config, address)
			for _, name := range []string{"a/1", "a/deep/2", "ab/3", "c/4", "file"} {
				if err := root.Write(ctx, name, []byte("0123456789")); err != nil {
					t.Fatal(err)
				}
			}
			dirs, err := root.Directories(ctx)
			if diff := cmp.Diff([]string{"a", "ab", "c"}, dirs); diff != "" || err != nil {
				t.Errorf("directories: %v %s", err, diff)
			}
			a := root.Sub("a")
			files, err := a.List(ctx)
			if err != nil || len(files) != 2 || files[0].Key != "1" || files[1].Key != "deep/2" || files[1].Size != 10 {
				t.Errorf("files: %v %v", files, err)
			}

			for offset, want := range map[int64]string{2: "2345", 8: "89", 20: ""} {
				content, size, err := a.GetRange(ctx, "1", offset, 4)
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(content)
				if string(got) != want || size != int64(len(want)) || errors.Join(err, content.Close()) != nil {
					t.Errorf("from %d: got %q with size %d (%v), want %q", offset, got, size, err, want)
				}
			}

			for range 2 {
				if err := a.Delete(ctx, "1"); err != nil {
					t.Error(err)
				}
			}
			_, sizeErr := a.Size(ctx, "1")
			_, readErr := a.Read(ctx, "1", 100)
			if !errors.Is(sizeErr, fs.ErrNotExist) || !errors.Is(readErr, fs.ErrNotExist) {
				t.Errorf("a missing file: %v; %v", sizeErr, readErr)
			}
		})
	}
}

func TestAnUnavailableLocationIsNotEmpty(t *testing.T) {
	config := s3test.New(t).Config
	withoutCredentials := config
	withoutCredentials.CredentialsFile = filepath.Join(t.TempDir(), "missing")
	unmounted := filepath.Join(t.TempDir(), "unmounted")
	for name, l := range map[string]location.Location{
		"no bucket":      open(t, config, "s3://other/holt"),
		"no credentials": open(t, withoutCredentials, "s3://bucket/holt"),
		"no directory":   open(t, config, unmounted).Sub("cluster"),
	} {
		ctx := t.Context()
		_, listErr := l.List(ctx)
		_, sizeErr := l.Size(ctx, "a")
		_, readErr := l.Read(ctx, "a", 1)
		for _, err := range []error{listErr, sizeErr, readErr, l.Write(ctx, "a", []byte("a")), l.Delete(ctx, "a")} {
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
	if _, err := os.Stat(unmounted); err == nil {
		t.Error("the missing directory was created")
	}
}

func TestAFullBucketSaysSo(t *testing.T) {
	store := s3test.New(t)
	store.Full.Store(true)
	err := open(t, store.Config, "s3://bucket").Write(t.Context(), "a", []byte("a"))
	if err == nil || !strings.Contains(err.Error(), "the bucket is full") {
		t.Errorf("got %v", err)
	}
}
