package repository_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// The expected value is the output of:
//
//	printf 'holt restic pvc-1_2' | openssl dgst -sha256 -mac HMAC -macopt hexkey:000102...1f
func TestPasswordMatchesTheManual(t *testing.T) {
	var key encryption.Key
	for i := range key.Secret {
		key.Secret[i] = byte(i)
	}
	if got := repository.Password(key, "pvc-1_2"); got != "65d2b66076c8bd85b7593f634f118a227a48c0affdbfeea2b9e3c108fa0cccb3" {
		t.Errorf("got %s", got)
	}
}

func hash(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// newRepository returns the empty repository "own", and the location that it is in.
func newRepository(t *testing.T) (repository.Repository, location.Location) {
	root, err := location.Open(s3.Config{}, t.TempDir())
	testkit.Must(t, err)
	return repository.Repository{Files: root.Sub("own"), Restic: restic.Runner{TempDir: t.TempDir()}}, root
}

// newFilledRepository has a file of each type with the content "old", next to a repository with the content "foreign".
func newFilledRepository(t *testing.T) (repository.Repository, location.Location) {
	repo, root := newRepository(t)
	write := func(name, content string) {
		testkit.Must(t, os.MkdirAll(filepath.Dir(root.Address(name)), 0o700))
		testkit.Must(t, os.WriteFile(root.Address(name), []byte(content), 0o600))
	}
	write("own/config", "old")
	write("other/config", "foreign")
	for _, dir := range []string{"data/" + hash("old")[:2], "index", "keys", "locks", "snapshots"} {
		write(path.Join("own", dir, hash("old")), "old")
	}
	return repo, root
}

func filesIn(t *testing.T, dir location.Location) map[string]string {
	files, err := dir.List(t.Context())
	testkit.Must(t, err)
	contents := map[string]string{}
	for _, f := range files {
		content, err := os.ReadFile(dir.Address(f.Key))
		testkit.Must(t, err)
		contents[f.Key] = string(content)
	}
	return contents
}

type request struct{ method, path, body, byteRange string }

func post(kind, content string) request {
	return request{method: "POST", path: "/" + kind + "/" + hash(content), body: content}
}

func remove(kind, content string) request {
	return request{method: "DELETE", path: "/" + kind + "/" + hash(content)}
}

func (r request) send(to http.Handler) *httptest.ResponseRecorder {
	sent := httptest.NewRequest(http.MethodGet, "/", strings.NewReader(r.body))
	sent.Method = r.method
	sent.URL.Path = r.path
	sent.Header.Set("Range", r.byteRange)
	response := httptest.NewRecorder()
	to.ServeHTTP(response, sent)
	return response
}

func (r request) expect(t *testing.T, to http.Handler, code int) string {
	t.Helper()
	response := r.send(to)
	if response.Code != code {
		t.Errorf("%s %s: got %d %s, want %d", r.method, r.path, response.Code, response.Body, code)
	}
	return response.Body.String()
}

var forbiddenToNodes = []request{
	post("keys", "new"),
	post("locks", "old"),
	post("data", ""),
	post("snapshots", strings.Repeat("x", 64<<10+1)),
	post("holt-locks", "old"),
	{method: "POST", path: "/config", body: "new"},
	{method: "POST", path: "/"},
	{method: "POST", path: "/data/", body: "new"},
	{method: "PUT", path: "/data/" + hash("new"), body: "new"},
	remove("data", "old"), remove("index", "old"), remove("keys", "old"), remove("locks", "old"), remove("snapshots", "old"),
	{method: "DELETE", path: "/config"},
	{method: "DELETE", path: "/data/"},
	{method: "DELETE", path: "/"},
	{method: "GET", path: "/../other/config"},
	{method: "GET", path: "/data/../../other/config"},
	{method: "GET", path: "/config\n"},
	{method: "GET", path: "/data/a"},
	{method: "GET", path: "/config", byteRange: "bytes=2-1"},
	{method: "GET", path: "/config", byteRange: "bytes=0-9223372036854775807"},
}

func TestWhatANodeCannotDo(t *testing.T) {
	repo, root := newFilledRepository(t)
	before := filesIn(t, root)
	reading := repo.NewSession(repository.Read)
	appending := repo.NewSession(repository.Append)
	for _, r := range forbiddenToNodes {
		r.expect(t, reading, http.StatusForbidden)
		r.expect(t, appending, http.StatusForbidden)
	}
	for _, kind := range []string{"data", "index", "locks", "snapshots"} {
		post(kind, "new").expect(t, reading, http.StatusForbidden)
		overwrite := post(kind, "old")
		overwrite.body = "other content"
		overwrite.expect(t, appending, http.StatusBadRequest)
	}
	if after := filesIn(t, root); !maps.Equal(before, after) {
		t.Errorf("the files have changed to %v", after)
	}
	if err := errors.Join(reading.Failure(), appending.Failure()); err != nil {
		t.Errorf("the location gets the blame: %v", err)
	}
}

func TestANodeReadsAndAppends(t *testing.T) {
	repo, _ := newFilledRepository(t)
	session := repo.NewSession(repository.Append)
	read := request{method: "GET", path: "/data/" + hash("content")}
	read.expect(t, session, http.StatusNotFound)
	post("data", "content").expect(t, session, http.StatusOK)
	for byteRange, want := range map[string]string{"": "content", "bytes=0-": "content", "bytes=1-3": "ont", "bytes=5-99": "nt", "bytes=50-99": ""} {
		read.byteRange = byteRange
		if got := read.expect(t, session, http.StatusOK); got != want {
			t.Errorf("%q: got %q, want %q", byteRange, got, want)
		}
	}
	listing := request{method: "GET", path: "/data/"}.expect(t, session, http.StatusOK)
	if !strings.Contains(listing, `{"name":"`+hash("content")+`","size":7}`) || session.Sent() != 7 {
		t.Errorf("got the listing %s after %d bytes", listing, session.Sent())
	}
}

func TestASnapshotIsHeldUntilCommit(t *testing.T) {
	repo, _ := newRepository(t)
	session := repo.NewSession(repository.Append)
	post("snapshots", "first").expect(t, session, http.StatusOK)
	post("snapshots", "second").expect(t, session, http.StatusOK)
	for _, id := range []string{"", hash("first")} {
		if session.HasSnapshot(id) || session.Commit(t.Context(), id) == nil {
			t.Errorf("the session accepts the snapshot %q", id)
		}
	}
	if files := filesIn(t, repo.Files); len(files) > 0 {
		t.Errorf("before the commit, the repository has %v", files)
	}
	testkit.Must(t, session.Commit(t.Context(), hash("second")))
	if files := filesIn(t, repo.Files); !maps.Equal(files, map[string]string{"snapshots/" + hash("second"): "second"}) {
		t.Errorf("after the commit, the repository has %v", files)
	}
}

func TestASessionDeletesOnlyItsOwnLocks(t *testing.T) {
	repo, _ := newRepository(t)
	session := repo.NewSession(repository.Append)
	post("locks", "own").expect(t, session, http.StatusOK)
	post("locks", "own").expect(t, session, http.StatusOK) // restic repeats a request whose response was lost
	remove("locks", "own").expect(t, repo.NewSession(repository.Append), http.StatusForbidden)
	remove("locks", "own").expect(t, session, http.StatusOK)
	post("locks", "of a killed restic").expect(t, session, http.StatusOK)
	testkit.Must(t, repo.Unlock(t.Context(), restic.Credentials{}))
	if files := filesIn(t, repo.Files); len(files) > 0 {
		t.Errorf("the repository still has %v", files)
	}
}

func TestANodeDoesNotLearnWhyTheLocationHasFailed(t *testing.T) {
	repo, _ := newRepository(t)
	cause := errors.New("s3://private is full")
	repo.Files = repo.Files.Guarded(func(context.Context) error { return cause })
	session := repo.NewSession(repository.Append)
	body := post("data", "new").expect(t, session, http.StatusInsufficientStorage)
	if strings.Contains(body, "private") || !errors.Is(session.Failure(), cause) {
		t.Errorf("the node gets %q, and the leader gets %v", body, session.Failure())
	}
}

func FuzzSession(f *testing.F) {
	for _, r := range []request{post("data", "new"), post("locks", "new"), post("snapshots", "new"), remove("locks", "old")} {
		f.Add(r.method, r.path, r.body, r.byteRange)
	}
	f.Add("GET", "/../other/config", "", "bytes=1-2")
	f.Fuzz(func(t *testing.T, method, target, body, byteRange string) {
		repo, root := newFilledRepository(t)
		before := filesIn(t, root)
		session := repo.NewSession(repository.Append)
		response := request{method, target, body, byteRange}.send(session)
		if strings.Contains(response.Body.String(), "foreign") || session.Failure() != nil {
			t.Errorf("got %q and the failure %v", response.Body, session.Failure())
		}
		after := filesIn(t, root)
		for name, content := range before {
			if after[name] != content {
				t.Errorf("%s has changed", name)
			}
			delete(after, name)
		}
		for name, content := range after {
			kind, _, _ := strings.Cut(strings.TrimPrefix(name, "own/"), "/")
			mayAppend := kind == "data" || kind == "index" || kind == "locks"
			if kind != "holt-locks" && (!mayAppend || path.Base(name) != hash(content)) {
				t.Errorf("%s was created", name)
			}
		}
	})
}
