package releasedata

import (
	"archive/zip"
	"bytes"
	"embed"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

//go:embed *.zip
var archives embed.FS

// Each runs test as a subtest for each release. dir has a new copy of the release's files.
func Each(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	entries, err := archives.ReadDir(".")
	testkit.Must(t, err)
	for _, entry := range entries {
		t.Run(strings.TrimSuffix(entry.Name(), ".zip"), func(t *testing.T) {
			data, err := archives.ReadFile(entry.Name())
			testkit.Must(t, err)
			files, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
			testkit.Must(t, err)
			dir := t.TempDir()
			testkit.Must(t, os.CopyFS(dir, files))
			test(t, dir)
		})
	}
}

// Read decodes a JSON file below dir.
func Read[T any](t *testing.T, dir, file string) (value T) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, file))
	testkit.Must(t, err)
	testkit.Must(t, json.Unmarshal(data, &value))
	return value
}
