package console_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/console"
)

func ask(method, path, header, value string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r := httptest.NewRequest(method, path, nil)
	r.Header.Set(header, value)
	console.Page().ServeHTTP(w, r)
	return w
}

func read(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestEveryViewGetsThePage(t *testing.T) {
	w := ask(http.MethodGet, "/apps/default/deployment/shop.js", "Accept-Encoding", "identity")
	if w.Body.String() != read(t, "dist/index.html") || !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Fatalf("%v\n%s", w.Header(), w.Body)
	}
	for request, want := range map[string]int{"GET /": 304, "GET /assets/main.js": 200, "GET /assets/other.js": 404, "POST /": 405} {
		method, path, _ := strings.Cut(request, " ")
		if got := ask(method, path, "If-None-Match", w.Header().Get("ETag")).Code; got != want {
			t.Errorf("%s: %d, want %d", request, got, want)
		}
	}
}

// xterm.js and codemirror.js do not count toward the initial load. The browser test checks that they are loaded on demand.
func TestThePageIsLight(t *testing.T) {
	files, err := filepath.Glob("dist/*.*")
	first := 0
	all := 0
	for _, file := range files {
		size := ask(http.MethodGet, "/assets/"+filepath.Base(file), "Accept-Encoding", "gzip").Body.Len()
		all += size
		if file != "dist/xterm.js" && file != "dist/codemirror.js" {
			first += size
		}
	}
	t.Logf("compressed: %d bytes for the initial load, %d in total", first, all)
	if err != nil || first < 50_000 || first >= 160_000 || all >= 400_000 {
		t.Errorf("want an initial load of 50,000 to 160,000 bytes and a total below 400,000 bytes; error: %v", err)
	}
}

func TestDistIsBuiltFromTheseSources(t *testing.T) {
	files := []string{"build.js", "package-lock.json", "tsconfig.json"}
	err := filepath.WalkDir("src", func(file string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, file)
		}
		return err
	})
	slices.Sort(files)
	hash := sha256.New()
	for _, file := range files {
		hash.Write([]byte(file + read(t, file)))
	}
	if err != nil || fmt.Sprintf("%x", hash.Sum(nil)) != read(t, "dist/sources.txt") {
		t.Errorf("console/dist is out of date: run make console; %v", err)
	}
}
