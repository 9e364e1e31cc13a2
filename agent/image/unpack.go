package image

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path"
	"strings"
	"sync/atomic"

	"github.com/containerd/containerd/v2/pkg/archive"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/imagefile"
)

// budget is what is left of an image's bounds, for all its layers.
type budget struct {
	stream  atomic.Int64 // bytes of uncompressed layers
	bytes   atomic.Int64 // bytes of files
	entries atomic.Int64 // files and folders
}

func newBudget(o Options) *budget {
	b := &budget{}
	b.stream.Store(o.MaxUnpacked)
	b.bytes.Store(o.MaxUnpacked)
	b.entries.Store(o.MaxEntries)
	return b
}

// expense is what one attempt at a layer has taken from the budget. It belongs to one goroutine.
type expense struct {
	budget                 *budget
	stream, bytes, entries int64
}

func (e *expense) take(size, entries int64) error {
	e.bytes += size
	e.entries += entries
	if e.budget.bytes.Add(-size) < 0 {
		return fmt.Errorf("%w: its files exceed the limit of bytes", ErrTooLarge)
	}
	if e.budget.entries.Add(-entries) < 0 {
		return fmt.Errorf("%w: its files exceed the limit in number", ErrTooLarge)
	}
	return nil
}

// refund gives back what a failed attempt took.
func (e *expense) refund() {
	e.budget.stream.Add(e.stream)
	e.budget.bytes.Add(e.bytes)
	e.budget.entries.Add(e.entries)
}

// bounded charges what it reads to the budget.
type bounded struct {
	r     io.Reader
	spent *expense
}

func (l bounded) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.spent.stream += int64(n)
	if l.spent.budget.stream.Add(-int64(n)) < 0 {
		return n, fmt.Errorf("%w: its layers exceed the limit of bytes", ErrTooLarge)
	}
	return n, err
}

// unpack writes a layer below root, which must be empty and private to the caller. It returns the digest of the
// uncompressed layer, the bytes in its files, and the folders that it only passes. After an error nobody wants the rest of
// r: cancel must make a read of it return.
func (l *layers) unpack(ctx context.Context, cancel func(), root string, r io.Reader, spent *expense) (d digest.Digest, size int64, passed []string, err error) {
	plain, _, err := imagefile.Decompress(r)
	if err != nil {
		return "", 0, nil, err
	}
	defer plain.Close()
	content := newReadAhead(bounded{plain, spent})
	defer func() {
		if err != nil {
			cancel()
		}
		_ = content.Close() // only waits
	}()
	hash := digest.SHA256.Digester()
	stream := io.TeeReader(content, hash.Hash())
	w := &layerWriter{root: root, spent: spent, log: l.log, whiteouts: map[string]bool{}, folders: map[string]bool{},
		own: map[string]bool{}}
	size, err = archive.Apply(ctx, root, stream, archive.WithFilter(w.admit), archive.WithConvertWhiteout(w.convert))
	if err == nil {
		_, err = io.Copy(io.Discard, stream) // the padding after a tar's end counts for its digest
	}
	if errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return "", 0, nil, fmt.Errorf("unpack layer: %w", err)
	}
	return hash.Digest(), size, w.passed(), nil
}

// layerWriter decides, entry by entry, what of a layer is unpacked and how.
type layerWriter struct {
	root      string
	spent     *expense
	log       *slog.Logger
	whiteouts map[string]bool // paths on disk where this layer put a whiteout
	folders   map[string]bool // names of folders that were counted
	own       map[string]bool // folders on disk: true if the layer says what they are like, false if it only passes them
	last      *tar.Header     // of the entry before
}

// admit is called for every entry before anything of it is done. It may edit the header.
func (w *layerWriter) admit(hdr *tar.Header) (bool, error) {
	w.slim(hdr)
	if len(hdr.Name) >= unix.PathMax { // the kernel would refuse it too, but all its folders would be looked at first
		return false, fmt.Errorf("%w: a name of %d characters", ErrUnsafe, len(hdr.Name))
	}
	name := strings.TrimPrefix(path.Clean(hdr.Name), "/")
	if escapes(name) {
		return false, fmt.Errorf("%w: the name %q leaves the image", ErrUnsafe, hdr.Name)
	}
	switch hdr.Typeflag {
	case tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeFifo:
	case tar.TypeLink:
		if escapes(strings.TrimPrefix(path.Clean(hdr.Linkname), "/")) {
			return false, fmt.Errorf("%w: the hard link %q leads out of the image, to %q", ErrUnsafe, hdr.Name, hdr.Linkname)
		}
	case tar.TypeChar, tar.TypeBlock:
		// The runtime covers dev/ with its own, so leaving these out changes nothing.
		if strings.HasPrefix(name, "dev/") {
			w.log.Debug("device node left out", "name", hdr.Name)
			return false, nil
		}
		return false, fmt.Errorf("%w: %q is a device node", ErrUnsafe, hdr.Name)
	case tar.TypeXGlobalHeader:
		return false, nil
	default:
		return false, fmt.Errorf("%w: %q has the unsupported type %q", ErrUnsafe, hdr.Name, hdr.Typeflag)
	}
	if base := path.Base(name); strings.HasPrefix(base, whiteoutPrefix+whiteoutPrefix) && base != opaqueMarker {
		return false, nil // aufs' own bookkeeping
	}
	// The largest number means "leave the owner as it is" to the kernel.
	if hdr.Uid < 0 || hdr.Gid < 0 || int64(hdr.Uid) >= math.MaxUint32 || int64(hdr.Gid) >= math.MaxUint32 {
		return false, fmt.Errorf("%w: %q has the owner %d:%d", ErrUnsafe, hdr.Name, hdr.Uid, hdr.Gid)
	}
	if err := w.spent.take(hdr.Size, 1+w.newFolders(name)); err != nil {
		return false, err
	}
	keepSafeAttributes(hdr)
	return true, w.openWhiteouts(name)
}

// slim keeps a layer's headers from filling the memory, of which each can take megabytes. The headers of folders are held
// until the layer's end, for their names and times; the rest of one is done with when the next comes.
func (w *layerWriter) slim(next *tar.Header) {
	if old := w.last; old != nil {
		*old = tar.Header{Name: old.Name, AccessTime: old.AccessTime, ModTime: old.ModTime}
	}
	next.Name = strings.Clone(next.Name) // it may be a part of a text with all that the header says
	w.last = next
}

// newFolders counts the folders above name that no entry was charged for yet: they are made on the way, and a
// bomb of deep names would make many more of them than it has entries.
func (w *layerWriter) newFolders(name string) int64 {
	var n int64
	for dir := path.Dir(name); dir != "." && dir != "/" && !w.folders[dir]; dir = path.Dir(dir) {
		w.folders[dir] = true
		n++
	}
	return n
}

func escapes(clean string) bool { return clean == ".." || strings.HasPrefix(clean, "../") }

// keepSafeAttributes drops the extended attributes that could steer the node: those of overlayfs, of the
// security modules other than file capabilities, and access lists that name the node's users.
func keepSafeAttributes(hdr *tar.Header) {
	const prefix = "SCHILY.xattr."
	for key := range hdr.PAXRecords {
		attr, ok := strings.CutPrefix(key, prefix)
		if !ok || attr == "security.capability" {
			continue
		}
		if !strings.HasPrefix(attr, "user.") || strings.HasPrefix(attr, "user.overlay.") {
			delete(hdr.PAXRecords, key)
		}
	}
}
