package image_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOpenKeepsAnImageWhoseLayerCannotBeChecked(t *testing.T) {
	testkit.RequireRoot(t)
	root := t.TempDir()
	s := openStore(t, root, image.Options{})
	img := mustImport(t, s, small(t, "holt.local/x:1", "one").oci(t))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	// A symlink to itself makes Stat fail with an error other than "does not exist".
	layer := filepath.Join(root, "layers", strings.TrimPrefix(img.Layers[0], "sha256:"), "fs")
	if err := os.RemoveAll(layer); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("fs", layer); err != nil {
		t.Fatal(err)
	}

	openStore(t, root, image.Options{})
	if records := entriesOf(t, filepath.Join(root, "images")); len(records) != 1 {
		t.Errorf("the records are %v, want the imported image's", records)
	}
}

func TestOpenDoesNotReplaceASaltThatItCannotRead(t *testing.T) {
	testkit.RequireRoot(t)
	root := t.TempDir()
	salt := filepath.Join(root, "salt.json")
	testkit.Must(t, os.Symlink(salt, salt))
	wantOpenToFail(t, root, salt)
	_, err := os.Readlink(salt)
	testkit.Must(t, err)
}

func TestOpenKeepsALayerWhoseMarkCannotBeRead(t *testing.T) {
	testkit.RequireRoot(t)
	root := t.TempDir()
	s := openStore(t, root, image.Options{})
	img := mustImport(t, s, small(t, "holt.local/x:1", "one").oci(t))
	testkit.Must(t, s.Close())

	layer := filepath.Join(root, "layers", strings.TrimPrefix(img.Layers[0], "sha256:"))
	mark := filepath.Join(layer, "unsettled")
	testkit.Must(t, os.RemoveAll(mark))
	testkit.Must(t, os.WriteFile(mark, nil, 0o600)) // Readlink fails on a regular file
	wantOpenToFail(t, root, layer)
	_, err := os.Stat(filepath.Join(layer, "fs"))
	testkit.Must(t, err)
}

// wantOpenToFail expects an error that mentions path.
func wantOpenToFail(t *testing.T, root, path string) {
	t.Helper()
	s, err := image.Open(root, image.Options{}, slog.New(slog.DiscardHandler))
	if err == nil {
		testkit.Must(t, s.Close())
	}
	if err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v, want an error about %s", err, path)
	}
}
