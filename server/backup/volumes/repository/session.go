package repository

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup/location"
)

// Access says what a Session allows.
type Access int

const (
	// Read changes nothing, so restic must run with --no-lock.
	Read Access = iota
	// Append adds data, indexes and one snapshot.
	Append
	// Manage allows everything. Only a server's own restic gets it.
	Manage
)

// The types of restic's files. Each is also the name of a directory, except for the config.
const (
	configType   = "config"
	dataType     = "data"
	indexType    = "index"
	keysType     = "keys"
	locksType    = "locks"
	snapshotType = "snapshots"
)

// listingType is version 2 of the protocol's listings, which includes the sizes.
const listingType = "application/vnd.x.restic.rest.v2"

var requestPattern = regexp.MustCompile(`^/(?:(config)|(data|index|keys|locks|snapshots)/([0-9a-f]{64})?)$`)

// errForbidden is the error for a request that the session does not allow.
var errForbidden = errors.New("this request is not allowed")

// file is one of restic's files. Without a name, it is the directory of its type.
type file struct{ kind, name string }

// path returns where the file is stored in the repository.
func (f file) path() string {
	if f.kind == dataType {
		return path.Join(f.kind, f.name[:2], f.name)
	}
	return path.Join(f.kind, f.name)
}

// Session serves restic's REST protocol for one operation.
type Session struct {
	// Reserve, if set before the first request, is asked before a pack or an index is stored. done follows the attempt.
	Reserve func(ctx context.Context, size int64) (done func(), err error)

	repository Repository
	access     Access
	uploads    chan struct{} // a semaphore
	sent       atomic.Int64
	activity   activity

	mu sync.Mutex // guards the rest
	// failure is the first error of the location or of Reserve.
	failure error
	// locks has the names of the locks that this session has created.
	locks map[string]bool
	// snapshot is waiting for Commit.
	snapshot struct {
		name    string
		content []byte
	}
}

// NewSession returns a handler for requests whose paths begin at the root of the repository.
func (r Repository) NewSession(access Access) *Session {
	return &Session{repository: r, access: access, uploads: make(chan struct{}, maxUploads), locks: map[string]bool{}}
}

// Sent returns how many bytes have been stored.
func (s *Session) Sent() int64 { return s.sent.Load() }

// Failure returns the first error of the location or of Reserve, or nil. It is the cause if restic has failed too.
func (s *Session) Failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// fail records an error, unless it only means that restic has canceled the request.
func (s *Session) fail(ctx context.Context, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil && ctx.Err() == nil {
		s.failure = err
	}
}

func (s *Session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.activity.note(1)
	defer s.activity.note(-1)
	err := s.serve(w, r)
	switch {
	case err == nil:
	case errors.Is(err, fs.ErrNotExist) && r.Method != http.MethodPost:
		w.WriteHeader(http.StatusNotFound)
	case errors.Is(err, errForbidden):
		http.Error(w, err.Error(), http.StatusForbidden)
	case errors.Is(err, errBrokenUpload):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		// restic would retry most other codes for 15 minutes, and the location has been retried already. The error is not sent,
		// because a node need not know where the backups are.
		s.fail(r.Context(), &location.Error{Err: err})
		http.Error(w, "the backup location has failed", http.StatusInsufficientStorage)
	}
}

// serve returns an error only before it has answered.
func (s *Session) serve(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Path == "/" && r.Method == http.MethodPost && s.access == Manage {
		return nil // restic init asks for the directories, which a location creates as it needs them
	}
	match := requestPattern.FindStringSubmatch(r.URL.Path)
	if match == nil {
		return errForbidden
	}
	f := file{kind: match[1] + match[2], name: match[3]}
	isDirectory := f.kind != configType && f.name == ""
	switch {
	case isDirectory && r.Method == http.MethodGet:
		return s.list(r.Context(), w, f.kind)
	case isDirectory:
		return errForbidden
	case r.Method == http.MethodHead:
		size, err := s.repository.Files.Size(r.Context(), f.path())
		if err == nil {
			w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
		}
		return err
	case r.Method == http.MethodGet:
		return s.download(w, r, f)
	case r.Method == http.MethodPost:
		return s.upload(r, f)
	case r.Method == http.MethodDelete:
		return s.delete(r.Context(), f)
	}
	return errForbidden
}

type listedFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
}

func (s *Session) list(ctx context.Context, w http.ResponseWriter, kind string) error {
	files, err := s.repository.list(ctx, kind)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", listingType)
	_ = json.NewEncoder(w).Encode(files) // restic notices an incomplete listing
	return nil
}

// list returns restic's files of one type.
func (r Repository) list(ctx context.Context, kind string) ([]listedFile, error) {
	stored, err := r.Files.Sub(kind).List(ctx)
	files := []listedFile{}
	for _, f := range stored {
		if name := path.Base(f.Key); restic.IsID(name) {
			files = append(files, listedFile{name, f.Size})
		}
	}
	return files, err
}

func (s *Session) download(w http.ResponseWriter, r *http.Request, f file) error {
	content, size, err := s.open(r.Context(), f, r.Header.Get("Range"))
	if err != nil {
		return err
	}
	defer content.Close()
	// restic accepts 200 for a range too, and compares the length with the one that it has asked for.
	w.Header().Set("Content-Type", "application/octet-stream")
	if size > 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	source := &errorKeeper{Reader: activeReader{content, &s.activity}}
	_, _ = io.Copy(w, source) // restic notices a short response
	if source.err != nil {
		s.fail(r.Context(), &location.Error{Err: fmt.Errorf("read %s: %w", s.repository.Files.Address(f.path()), source.err)})
	}
	return nil
}

// open supports the ranges that restic asks for, which are a whole file, or a first and a last byte.
func (s *Session) open(ctx context.Context, f file, byteRange string) (io.ReadCloser, int64, error) {
	if byteRange == "" || byteRange == "bytes=0-" {
		return s.repository.Files.Get(ctx, f.path())
	}
	from, to, _ := strings.Cut(strings.TrimPrefix(byteRange, "bytes="), "-")
	first, firstErr := strconv.ParseUint(from, 10, 48)
	last, lastErr := strconv.ParseUint(to, 10, 48)
	if firstErr != nil || lastErr != nil || last < first {
		return nil, 0, errForbidden
	}
	return s.repository.Files.GetRange(ctx, f.path(), int64(first), int64(last-first+1))
}

// errorKeeper lets the caller of io.Copy tell an error of the source from one of the destination.
type errorKeeper struct {
	io.Reader
	err error
}

func (k *errorKeeper) Read(p []byte) (int, error) {
	n, err := k.Reader.Read(p)
	if err != nil && err != io.EOF {
		k.err = err
	}
	return n, err
}

func (s *Session) delete(ctx context.Context, f file) error {
	switch {
	case f.kind == locksType && s.ownsLock(f.name):
		return s.repository.deleteLock(ctx, f.name)
	case s.access == Manage:
		return s.repository.Files.Delete(ctx, f.path())
	}
	return errForbidden
}
