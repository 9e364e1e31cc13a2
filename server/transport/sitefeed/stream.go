package sitefeed

import (
	"context"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/sites/feed"
)

const (
	// minAge is the minimum time after which the server closes a stream. The node then authenticates again, and leaves a
	// server that has lost the majority.
	minAge       = 2 * time.Minute
	startTimeout = 5 * time.Second
	writeTimeout = time.Minute
)

// Serve streams the feed to a node that the caller has authenticated.
func (f *Feed) Serve(w http.ResponseWriter, r *http.Request, node string) {
	f.streams.Add(1)
	defer f.streams.Add(-1)
	if err := f.catchUp(r.Context()); err != nil {
		http.Error(w, "this server's state may be stale: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), minAge+rand.N(minAge))
	defer cancel()
	w.Header().Set("Content-Type", "application/jsonl")
	var sent *objectSet
	for {
		s := f.current.Load()
		objects := s.objectsFor(node)
		commit := feed.Commit{Revision: s.revision, Digest: hex.EncodeToString(objects.digest[:])}
		var lines [][]byte
		if sent != nil {
			lines = objects.since(sent)
		} else if commit.Digest != r.URL.Query().Get(feed.DigestParameter) {
			// The node has different objects, so the first batch replaces all of them.
			commit.Replace = true
			lines = objects.diff(&objectSet{})
		}
		if sent == nil || len(lines) > 0 {
			// A failed write means that the node has left or is too slow. Ending the stream makes it reconnect.
			if err := send(w, lines, commit); err != nil {
				return
			}
		}
		sent = objects
		select {
		case <-s.replaced:
		case <-ctx.Done():
			return
		}
	}
}

// catchUp returns once the feed has all committed writes. A node that changes servers thus never goes back in time. It
// fails if that takes longer than startTimeout.
func (f *Feed) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := f.linearize(ctx); err != nil {
		return err
	}
	done := make(chan struct{})
	select {
	case f.refresh <- done:
	case <-ctx.Done(): // the next select returns the error
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// send writes one batch, and ends it with the commit. If it fails, the batch may be incomplete, so the caller must end the
// stream.
func send(w http.ResponseWriter, lines [][]byte, commit feed.Commit) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	for _, line := range lines {
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	if _, err := w.Write(encodeLine(feed.Line{Commit: &commit})); err != nil {
		return err
	}
	if err := control.Flush(); err != nil {
		return err
	}
	return control.SetWriteDeadline(time.Time{})
}
