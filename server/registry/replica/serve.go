package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/registry/blobs"
)

// Path begins the routes for other servers. The API opens them only to servers and administrators.
const Path = "/holt/v1/blobs/"

// headerSender names the server that posts a list of blobs.
const headerSender = "Holt-Sender"

// maxList bounds the bytes of a posted list.
const maxList = 1 << 20

// ServePeer serves the routes below Path.
func (r *Replica) ServePeer(w http.ResponseWriter, req *http.Request, _ auth.User) {
	var k blobs.Key
	k.Space, k.Digest, _ = strings.Cut(strings.TrimPrefix(req.URL.Path, Path), "/")
	w.Header().Set("Content-Type", "application/octet-stream")
	if req.Method == http.MethodPost {
		r.serveHold(w, req, k.Space)
	} else if !r.serveOwn(w, req, k) {
		if req.Header.Get(headerRestoring) != "" && r.hurry(k) {
			w.Header().Set(headerRestoring, "true")
		}
		http.NotFound(w, req)
	}
}

func (r *Replica) serveHold(w http.ResponseWriter, req *http.Request, space string) {
	var list []images.Blob
	err := json.NewDecoder(io.LimitReader(req.Body, maxList)).Decode(&list)
	validSpace := len(validation.IsDNS1123Label(space)) == 0
	invalidDigest := func(b images.Blob) bool { return !images.IsDigest(b.Digest) }
	if err != nil || !validSpace || slices.ContainsFunc(list, invalidDigest) {
		http.Error(w, "the request must include a namespace UID and a list of digests and sizes", http.StatusBadRequest)
		return
	}
	sender := req.Header.Get(headerSender)
	if slices.ContainsFunc(r.Servers(), func(s Server) bool { return s.Name == sender }) {
		r.lastOffer.Store(sender, time.Now())
	}
	err = r.obtain(req.Context(), space, list, r.Blobs.Hold)
	switch {
	case errors.Is(err, blobs.ErrNoRoom):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// serveOwn serves this server's copy of a blob. If it cannot open the blob, it writes nothing and returns false.
func (r *Replica) serveOwn(w http.ResponseWriter, req *http.Request, k blobs.Key) bool {
	content, err := r.Blobs.Read(k)
	if err != nil {
		return false
	}
	// Close returns a read error, and a failed write means that the client has left.
	http.ServeContent(w, req, "", time.Time{}, content)
	if err := content.Close(); err != nil {
		r.Log.Error("could not read an image blob", "error", err) // the client sees that the body is short
	}
	return true
}

// Serve answers a GET or HEAD of a blob. If this server lacks the blob, it relays the answer of another server.
// It writes nothing if it returns an error.
func (r *Replica) Serve(w http.ResponseWriter, req *http.Request, k blobs.Key) error {
	if r.serveOwn(w, req, k) {
		return nil
	}
	h, err := r.locate(req.Context(), k)
	if errors.Is(err, errNoAnswer) && req.Method == http.MethodGet {
		// The unreachable server may have the blob. Drop ErrUnknown from the chain, so that a pull retries instead of getting
		// a 404. A HEAD keeps it, so that a push uploads the blob again.
		return errors.New(err.Error())
	}
	if err != nil {
		return err
	}
	header := http.Header{}
	if byteRange := req.Header.Get("Range"); byteRange != "" {
		header.Set("Range", byteRange)
	}
	resp, err := r.request(req.Context(), req.Method, h.Server, k, header, nil)
	if err != nil {
		return fmt.Errorf("server %s: %w", h.Name, err)
	}
	defer resp.Body.Close()
	for _, name := range []string{"Content-Length", "Content-Range", "Accept-Ranges"} {
		if value := resp.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // the client sees that the body is short
	return nil
}
