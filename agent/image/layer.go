package image

import (
	"context"
	_ "crypto/sha256" // go-digest panics unless the hash is linked in
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/keyedlock"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// layerInfo is the content of a layer's layer.json.
type layerInfo struct {
	DiffID  string `json:"diffID"`
	Size    int64  `json:"size"`    // bytes in its files
	Entries int64  `json:"entries"` // files and directories
}

// layers unpacks layers. Its methods may be called concurrently.
type layers struct {
	dir       storeDir
	log       *slog.Logger
	retry     backoff.Policy // the delay before a corrupt layer is fetched again
	unpacking keyedlock.Set  // by chain ID and registry
	unsynced  *unsyncedLayers
}

// unpacking is one layer to be unpacked.
type unpacking struct {
	chain       []string // chain IDs of the lower layers, followed by this layer's
	source      layerSource
	budget      *budget
	below       <-chan struct{} // closed when the lower layers are in place
	done        chan struct{}   // closed when this layer is in place
	releaseSlot func()          // lets another layer start
}

// ensure unpacks a layer unless it already exists, and charges it to the budget either way.
func (l *layers) ensure(ctx context.Context, u unpacking) (layerInfo, error) {
	id := u.chain[len(u.chain)-1]
	// The key includes the registry, so that a pull never waits for a layer that another registry claims to have but may
	// never send.
	unlock, err := l.unpacking.Lock(ctx, id+" "+u.source.registry)
	if err != nil {
		return layerInfo{}, err
	}
	defer unlock()
	exists, err := l.dir.hasLayer(id)
	if err != nil {
		return layerInfo{}, err
	}
	if exists {
		info, err := l.dir.layerInfo(id)
		if err != nil {
			return info, err
		}
		spent := &expense{budget: u.budget}
		return info, spent.charge(info.Size, info.Entries)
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

// unpackInto unpacks a layer into tmp, waits for the lower layers, and then moves it into place. If it fails, the caller
// must remove tmp.
func (l *layers) unpackInto(ctx context.Context, tmp string, u unpacking) (info layerInfo, err error) {
	var implicit []string
	root := filepath.Join(tmp, "fs")
	err = retryCorrupt(ctx, u.source.attempts, l.retry, func() error {
		if err := os.RemoveAll(root); err != nil {
			return err
		}
		if err := os.Mkdir(root, 0o755); err != nil {
			return err
		}
		if err := os.Chmod(root, 0o755); err != nil { // Chmod overrides the umask
			return err
		}
		info, implicit, err = l.unpackOnce(ctx, root, u)
		return err
	})
	u.releaseSlot()
	if err != nil {
		return info, err
	}
	failpoint.Here(failpoint.LayerUnpacked)
	select {
	case <-u.below:
	case <-ctx.Done():
		return info, context.Cause(ctx)
	}
	if err := l.inherit(root, implicit, u.chain[:len(u.chain)-1]); err != nil {
		return info, err
	}
	if err := l.dir.writeJSON(filepath.Join(tmp, "layer.json"), info); err != nil {
		return info, err
	}
	return info, l.unsynced.publish(tmp, u.chain[len(u.chain)-1])
}

// unpackOnce unpacks a layer into an empty directory and verifies what it unpacked.
func (l *layers) unpackOnce(ctx context.Context, root string, u unpacking) (info layerInfo, implicit []string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	content, err := u.source.open(ctx)
	if err != nil {
		return info, nil, err
	}
	defer content.Close()
	spent := &expense{budget: u.budget}
	got, size, implicit, err := l.unpack(ctx, cancel, root, content, spent)
	if err == nil {
		// Read any bytes after the compressed stream, because the blob's digest is verified only at its end.
		_, err = io.Copy(io.Discard, content)
	}
	if err == nil && got != u.source.diffID {
		err = fmt.Errorf("%w: the unpacked layer has digest %s, but the image's configuration expects %s", ErrCorrupt, got, u.source.diffID)
	}
	if err != nil {
		spent.refund()
		return info, nil, err
	}
	return layerInfo{DiffID: u.source.diffID.String(), Size: size, Entries: spent.entries}, implicit, nil
}

// verified wraps a blob in a reader that fails if the size or the digest does not match.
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
		return n, fmt.Errorf("%w: blob %s is longer than the expected %d bytes", ErrCorrupt, v.want, v.size)
	}
	if err != io.EOF {
		return n, err
	}
	if v.size >= 0 && v.seen != v.size {
		return n, fmt.Errorf("%w: blob %s is truncated after %d of %d bytes", ErrCorrupt, v.want, v.seen, v.size)
	}
	if got := v.hash.Digest(); got != v.want {
		return n, fmt.Errorf("%w: expected a blob with digest %s, but got %s", ErrCorrupt, v.want, got)
	}
	return n, io.EOF
}

func (v *verifier) Close() error { return v.rc.Close() }
