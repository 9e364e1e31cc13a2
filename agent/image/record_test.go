package image_test

import (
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
