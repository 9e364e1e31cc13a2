package image

import (
	"context"
	_ "crypto/sha256" // digests panic in a program that does not link it
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// layerInfo is the content of a layer's layer.json.
type layerInfo struct {
	DiffID  string `json:"diffID"`
	Size    int64  `json:"size"`    // bytes in its files
	Entries int64  `json:"entries"` // files and folders
}

// layers unpacks layers. Its methods may be called concurrently.
type layers struct {
	dir       folder
	log       *slog.Logger
	retry     backoff.Policy // the delay before a corrupt layer is fetched again
	unpacking keyedLocks     // by chain ID and registry
	unsynced  *unsyncedLayers
}

// unpacking is one layer to be unpacked.
type unpacking struct {
	chain  []string // of the layers below, and this one
	source layerSource
	budget *budget
	below  <-chan struct{} // closed when the layers below are in their places
	done   chan struct{}   // closed when this one is
	leave  func()          // lets another layer begin
}

// ensure unpacks a layer unless it is there, and charges the budget for it either way.
func (l *layers) ensure(ctx context.Context, u unpacking) (layerInfo, error) {
	id := u.chain[len(u.chain)-1]
	// Nobody waits for what another registry says to have: it may never come.
	unlock, err := l.unpacking.lock(ctx, id+" "+u.source.registry)
	if err != nil {
		return layerInfo{}, err
	}
	defer unlock()
	if l.dir.hasLayer(id) {
		info, err := l.dir.layerInfo(id)
		if err != nil {
			return info, err
		}
		return info, (&expense{budget: u.budget}).take(info.Size, info.Entries)
	}
	tmp, err := os.MkdirTemp(l.dir.tmp(), "layer-")
	if err != nil {
		return layerInfo{}, err
	}
	info, err := l.unpackInto(ctx, tmp, u)
	if err != nil {
		return info, errors.Join(err, os.RemoveAll(tmp))
	}
	return info, nil
}

// unpackInto fills tmp with a layer, and moves it to its place once those below have theirs.
func (l *layers) unpackInto(ctx context.Context, tmp string, u unpacking) (info layerInfo, err error) {
	var passed []string
	root := filepath.Join(tmp, "fs")
	err = insist(ctx, u.source.attempts, l.retry, func() error {
		if err := errors.Join(os.RemoveAll(root), os.Mkdir(root, 0o755), os.Chmod(root, 0o755)); err != nil { // whatever the umask
			return err
		}
		info, passed, err = l.unpackOnce(ctx, root, u)
		return err
	})
	u.leave()
	if err != nil {
		return info, err
	}
	failpoint.Here(failpoint.LayerUnpacked)
	select {
	case <-u.below:
	case <-ctx.Done():
		return info, context.Cause(ctx)
	}
	if err := l.inherit(root, passed, u.chain[:len(u.chain)-1]); err != nil {
		return info, err
	}
	if err := l.dir.writeJSON(filepath.Join(tmp, "layer.json"), info); err != nil {
		return info, err
	}
	return info, l.unsynced.publish(tmp, u.chain[len(u.chain)-1])
}

// unpackOnce unpacks a layer into an empty folder and verifies what it unpacked.
func (l *layers) unpackOnce(ctx context.Context, root string, u unpacking) (info layerInfo, passed []string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	content, err := u.source.open(ctx)
	if err != nil {
		return info, nil, err
	}
	defer content.Close()
	spent := &expense{budget: u.budget}
	got, size, passed, err := l.unpack(ctx, cancel, root, content, spent)
	if err == nil {
		// What follows the compressed stream belongs to the blob: its digest is verified at its end.
		_, err = io.Copy(io.Discard, content)
	}
	if err == nil && got != u.source.diffID {
		err = fmt.Errorf("%w: layer unpacks to %s, the image's configuration says %s", ErrCorrupt, got, u.source.diffID)
	}
	if err != nil {
		spent.refund()
		return info, nil, err
	}
	return layerInfo{DiffID: u.source.diffID.String(), Size: size, Entries: spent.entries}, passed, nil
}

// verified reads a blob and fails at its end unless size and digest are as promised.
func verified(rc io.ReadCloser, want digest.Digest, size int64) io.ReadCloser {
	return &verifier{rc: rc, want: want, size: size, hash: want.Algorithm().Digester()}
}

type verifier struct {
	rc   io.ReadCloser
	want digest.Digest
	size int64 // not checked if negative
	seen int64
	hash digest.Digester
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.rc.Read(p)
	v.seen += int64(n)
	_, _ = v.hash.Hash().Write(p[:n])
	if v.size >= 0 && v.seen > v.size {
		return n, fmt.Errorf("%w: blob %s is longer than its %d bytes", ErrCorrupt, v.want, v.size)
	}
	if err != io.EOF {
		return n, err
	}
	if v.size >= 0 && v.seen != v.size {
		return n, fmt.Errorf("%w: blob %s ends after %d of %d bytes", ErrCorrupt, v.want, v.seen, v.size)
	}
	if got := v.hash.Digest(); got != v.want {
		return n, fmt.Errorf("%w: blob %s has the digest %s", ErrCorrupt, v.want, got)
	}
	return n, io.EOF
}

func (v *verifier) Close() error { return v.rc.Close() }

// keyedLocks is a mutex per key that a context can give up on. The zero value is ready.
type keyedLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on unlock
}

func (k *keyedLocks) lock(ctx context.Context, key string) (unlock func(), err error) {
	for {
		k.mu.Lock()
		busy, taken := k.held[key]
		if !taken {
			if k.held == nil {
				k.held = map[string]chan struct{}{}
			}
			mine := make(chan struct{})
			k.held[key] = mine
			k.mu.Unlock()
			return func() {
				k.mu.Lock()
				delete(k.held, key)
				k.mu.Unlock()
				close(mine)
			}, nil
		}
		k.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
