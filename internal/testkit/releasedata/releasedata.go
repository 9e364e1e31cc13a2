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
)

//go:embed *.zip
var archives embed.FS

// Each runs test as a subtest for each release. dir has a new copy of the release's files.
func Each(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	entries, err := archives.ReadDir(".")
	check(t, err)
	for _, entry := range entries {
		t.Run(strings.TrimSuffix(entry.Name(), ".zip"), func(t *testing.T) {
			data, err := archives.ReadFile(entry.Name())
			check(t, err)
			files, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
			check(t, err)
			dir := t.TempDir()
			check(t, os.CopyFS(dir, files))
			test(t, dir)
		})
	}
}

// Read decodes a JSON file below dir.
func Read[T any](t *testing.T, dir, file string) (value T) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, file))
	check(t, err)
	check(t, json.Unmarshal(data, &value))
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
