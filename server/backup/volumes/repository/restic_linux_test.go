package repository_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3/s3test"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// original is a repository with one snapshot. Each test gets a copy, because every run of restic takes half a second.
type original struct {
	repository.Repository
	credentials restic.Credentials
	snapshot    string
	// lock is the content of the lock that its backup has held.
	lock string
}

func newOriginal(t *testing.T) original {
	repo, _ := newRepository(t)
	// A crash during an earlier Init has left a key without a config.
	testkit.Must(t, repo.Files.Write(t.Context(), "keys/"+hash("orphan"), []byte("orphan")))
	key, err := repo.Init(t.Context(), "secret")
	testkit.Must(t, err)
	o := original{Repository: repo, credentials: restic.Credentials{Password: "secret", Key: key}}
	session := repo.NewSession(repository.Append)
	keepLock := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			content, _ := repo.Files.Read(r.Context(), r.URL.Path[1:], 1<<20) // without it, the test of the locks fails
			o.lock = string(content)
		}
		session.ServeHTTP(w, r)
	})
	summary, err := repo.Restic.Run(t.Context(), restic.Command{Args: []string{"backup", "--stdin", "--stdin-filename=dump"},
		Repository: keepLock, Credentials: o.credentials, Stdin: strings.NewReader("rows")})
	testkit.Must(t, err)
	testkit.Must(t, session.Commit(t.Context(), summary.Snapshot))
	o.snapshot = summary.Snapshot
	return o
}

func (o original) copy(t *testing.T) repository.Repository {
	repo, _ := newRepository(t)
	testkit.Must(t, os.CopyFS(repo.Files.String(), os.DirFS(o.Files.String())))
	return repo
}

func TestWithRestic(t *testing.T) {
	restictest.Require(t)
	o := newOriginal(t)
	for name, check := range map[string]func(*testing.T){
		"damage":                  o.checkDamageIsFound,
		"an unavailable location": o.checkAnOutageIsNoDamage,
		"the lock of a person":    o.checkAForeignLockStays,
		"a false duplicate":       o.checkAFalseDuplicateStopsThePrune,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t)
		})
	}
}

func (o original) checkDamageIsFound(t *testing.T) {
	flipByte := func(name string) error {
		content, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		content[20]++
		return os.WriteFile(name, content, 0o600)
	}
	for pattern, damage := range map[string]func(string) error{
		"data/*/*":  flipByte,
		"data/??/*": func(name string) error { return os.Truncate(name, 10) },
		"index/*":   os.Remove,
		"config":    os.Remove,
	} {
		repo := o.copy(t)
		names, err := filepath.Glob(repo.Files.Address(pattern))
		testkit.Must(t, err)
		testkit.Must(t, damage(names[0]))
		if err := repo.Verify(t.Context(), o.credentials); !errors.Is(err, repository.ErrDamaged) {
			t.Errorf("%s: got %v", pattern, err)
		}
		if _, err := repo.Exists(t.Context()); errors.Is(err, repository.ErrDamaged) != (pattern == "config") {
			t.Errorf("%s: Exists returns %v", pattern, err)
		}
	}
	if err := o.CheckSnapshots(t.Context(), []string{o.snapshot, hash("gone")}); !errors.Is(err, repository.ErrDamaged) {
		t.Errorf("a missing snapshot: got %v", err)
	}
}

func (o original) checkAnOutageIsNoDamage(t *testing.T) {
	store := s3test.New(t)
	for name, content := range filesIn(t, o.Files) {
		store.Put(name, content)
	}
	bucket, err := location.Open(store.Config, "s3://bucket")
	testkit.Must(t, err)
	inBucket := repository.Repository{Files: bucket, Restic: o.Restic}
	testkit.Must(t, inBucket.Verify(t.Context(), o.credentials))
	store.Down.Store(true)
	unmounted, root := newRepository(t)
	testkit.Must(t, os.Remove(root.String()))
	for want, repo := range map[string]repository.Repository{"try again later": inBucket, "mount its disk": unmounted} {
		if err := repo.Verify(t.Context(), o.credentials); err == nil || errors.Is(err, repository.ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := o.Verify(canceled, o.credentials); err == nil || errors.Is(err, repository.ErrDamaged) {
		t.Errorf("an interruption: got %v", err)
	}
}

func (o original) checkAForeignLockStays(t *testing.T) {
	repo := o.copy(t)
	post("locks", o.lock).expect(t, repo.NewSession(repository.Append), http.StatusOK)
	testkit.Must(t, repo.Prune(t.Context(), o.credentials)) // the lock is that of Holt's own restic, which was killed

	// This restic is a person's, because its lock bypasses the session. It holds the lock while it waits for its input.
	locked := make(chan struct{}, 1)
	session := repo.NewSession(repository.Append)
	asPerson := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session.ServeHTTP(w, r)
		if r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/locks/") {
			_ = os.RemoveAll(repo.Files.Address("holt-locks")) // if this fails, the prune below succeeds
			locked <- struct{}{}
		}
	})
	input, writer, err := os.Pipe()
	testkit.Must(t, err)
	defer input.Close()
	defer writer.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	exited := make(chan error, 1)
	go func() {
		_, err := repo.Restic.Run(ctx, restic.Command{Args: []string{"backup", "--stdin"}, Repository: asPerson, Credentials: o.credentials, Stdin: input})
		exited <- err
	}()
	select {
	case <-locked:
	case err := <-exited:
		t.Fatalf("the person's restic has exited: %v", err)
	}
	err = repo.Prune(t.Context(), o.credentials)
	if exit, ok := errors.AsType[*restic.ExitError](err); !ok || exit.Code != restic.ExitLocked {
		t.Errorf("the prune ignores the person's lock: %v", err)
	}
	cancel()
	<-exited
}

func (o original) checkAFalseDuplicateStopsThePrune(t *testing.T) {
	// Without its index, restic uploads the same data again.
	other := o.copy(t)
	testkit.Must(t, os.RemoveAll(other.Files.Address("index")))
	testkit.Must(t, os.RemoveAll(other.Files.Address("data")))
	_, err := other.Restic.Run(t.Context(), restic.Command{Args: []string{"backup", "--force", "--stdin", "--stdin-filename=dump"},
		Repository: other.NewSession(repository.Append), Credentials: o.credentials, Stdin: strings.NewReader("rows")})
	testkit.Must(t, err)
	repo := o.copy(t)
	for name, content := range filesIn(t, other.Files) {
		if strings.HasPrefix(name, "data/") {
			content = strings.Repeat("x", 20) + content[20:]
		}
		testkit.Must(t, repo.Files.Write(t.Context(), name, []byte(content)))
	}

	before := filesIn(t, repo.Files)
	if err := repo.Prune(t.Context(), o.credentials); !errors.Is(err, repository.ErrDamaged) {
		t.Errorf("the prune returns %v", err)
	}
	if !maps.Equal(before, filesIn(t, repo.Files)) {
		t.Error("the prune has changed the repository")
	}
}
