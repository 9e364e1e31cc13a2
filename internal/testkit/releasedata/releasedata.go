package releasedata

import (
	"archive/zip"
	"bytes"
	"embed"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

//go:embed *.zip
var archives embed.FS

// Note is the text of the file note in the recorded volume and in the pushed image. The deleted pod has printed it.
const Note = "otter"

// The project in shop/ was deployed with each of these passwords in its .env. Its health check has the password as an argument.
const (
	FirstPassword  = "first-kingfisher"
	SecondPassword = "second-kingfisher"
)

// App has the facts about the cluster in app/ that tests cannot read from its files.
type App struct {
	// Time is when the history was read. Tests set their clock to it, because the history expires.
	Time                        time.Time
	ClusterID                   string
	NamespaceUID, DeletedPodUID string
}

// Each runs test as a subtest for each release. dir has a new copy of the release's files.
func Each(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	each(t, ".", test)
}

// EachApp is like Each for the releases that have the directory app. dir has a copy of that directory.
func EachApp(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	each(t, "app", test)
}

// EachShop is like EachApp for the directory shop.
func EachShop(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	each(t, "shop", test)
}

func each(t *testing.T, part string, test func(t *testing.T, dir string)) {
	t.Helper()
	entries, err := archives.ReadDir(".")
	testkit.Must(t, err)
	found := false
	for _, entry := range entries {
		data, err := archives.ReadFile(entry.Name())
		testkit.Must(t, err)
		archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		testkit.Must(t, err)
		if _, err := fs.Stat(archive, part); err != nil {
			continue
		}
		found = true
		t.Run(strings.TrimSuffix(entry.Name(), ".zip"), func(t *testing.T) {
			files, err := fs.Sub(archive, part)
			testkit.Must(t, err)
			dir := t.TempDir()
			testkit.Must(t, os.CopyFS(dir, files))
			test(t, dir)
		})
	}
	if !found {
		t.Fatalf("no release has the directory %s", part)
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
