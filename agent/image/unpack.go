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

// budget tracks how much of an image's size limits remains. All its layers share it.
type budget struct {
	stream  atomic.Int64 // bytes of uncompressed layers
	bytes   atomic.Int64 // bytes of files
	entries atomic.Int64 // files and directories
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

func (e *expense) charge(size, entries int64) error {
	e.bytes += size
	e.entries += entries
	if e.budget.bytes.Add(-size) < 0 {
		return fmt.Errorf("%w: its files exceed the size limit", ErrTooLarge)
	}
	if e.budget.entries.Add(-entries) < 0 {
		return fmt.Errorf("%w: it has too many files", ErrTooLarge)
	}
	return nil
}

// refund gives back what a failed attempt took.
func (e *expense) refund() {
	e.budget.stream.Add(e.stream)
	e.budget.bytes.Add(e.bytes)
	e.budget.entries.Add(e.entries)
}

// budgetReader charges what it reads to the budget.
type budgetReader struct {
	r     io.Reader
	spent *expense
}

func (l budgetReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.spent.stream += int64(n)
	if l.spent.budget.stream.Add(-int64(n)) < 0 {
		return n, fmt.Errorf("%w: its uncompressed layers exceed the size limit", ErrTooLarge)
	}
	return n, err
}

// unpack extracts a layer into root, which must be empty and private to the caller. It returns the digest of the
// uncompressed layer, the size of its files, and its implicit directories. On failure it calls cancel, which must unblock
// any pending read of r.
func (l *layers) unpack(ctx context.Context, cancel func(), root string, r io.Reader, spent *expense) (d digest.Digest, size int64, implicit []string, err error) {
	plain, _, err := imagefile.Decompress(r)
	if err != nil {
		return "", 0, nil, err
	}
	defer plain.Close()
	content := newReadAhead(budgetReader{plain, spent})
	defer func() {
		if err != nil {
			cancel()
		}
		_ = content.Close() // only waits
	}()
	hash := digest.SHA256.Digester()
	stream := io.TeeReader(content, hash.Hash())
	w := &layerWriter{
		root:        root,
		spent:       spent,
		log:         l.log,
		whiteouts:   map[string]bool{},
		chargedDirs: map[string]bool{},
		explicit:    map[string]bool{},
	}
	size, err = archive.Apply(ctx, root, stream, archive.WithFilter(w.admit), archive.WithConvertWhiteout(w.convert))
	if err == nil {
		_, err = io.Copy(io.Discard, stream) // the digest includes the padding after the end of the archive
	}
	if errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return "", 0, nil, fmt.Errorf("unpack layer: %w", err)
	}
	return hash.Digest(), size, w.implicitDirs(), nil
}

// layerWriter decides whether and how each entry of a layer is unpacked.
type layerWriter struct {
	root        string
	spent       *expense
	log         *slog.Logger
	whiteouts   map[string]bool // paths on disk where this layer put a whiteout
	chargedDirs map[string]bool // directories that were already charged to the budget
	explicit    map[string]bool // directories on disk: true if they have their own entry, false if they are only parents
	last        *tar.Header     // the previous entry's header
}

// admit is called before each entry is unpacked, and reports whether to unpack it. It may edit the header.
func (w *layerWriter) admit(hdr *tar.Header) (bool, error) {
	w.shrinkHeaders(hdr)
	if len(hdr.Name) >= unix.PathMax { // the kernel would reject it too, but only after all its parents were processed
		return false, fmt.Errorf("%w: a file name is too long (%d characters)", ErrUnsafe, len(hdr.Name))
	}
	name := strings.TrimPrefix(path.Clean(hdr.Name), "/")
	if escapes(name) {
		return false, fmt.Errorf("%w: the path %q is outside the image", ErrUnsafe, hdr.Name)
	}
	switch hdr.Typeflag {
	case tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeFifo:
	case tar.TypeLink:
		if escapes(strings.TrimPrefix(path.Clean(hdr.Linkname), "/")) {
			return false, fmt.Errorf("%w: the hard link %q points outside the image, to %q", ErrUnsafe, hdr.Name, hdr.Linkname)
		}
	case tar.TypeChar, tar.TypeBlock:
		// The runtime mounts over dev/, so skipping these changes nothing.
		if strings.HasPrefix(name, "dev/") {
			w.log.Debug("skipping a device node", "name", hdr.Name)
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
		return false, fmt.Errorf("%w: %q has the invalid owner %d:%d", ErrUnsafe, hdr.Name, hdr.Uid, hdr.Gid)
	}
	if err := w.spent.charge(hdr.Size, 1+w.countNewDirs(name)); err != nil {
		return false, err
	}
	keepSafeAttributes(hdr)
	return true, w.openWhiteouts(name)
}

// shrinkHeaders keeps a layer's headers, which can take megabytes each, from exhausting memory. The archive package holds
// the headers of directories until the end of the layer, but needs only their names and times. So the rest of a header is
// dropped when the next one arrives.
func (w *layerWriter) shrinkHeaders(next *tar.Header) {
	if old := w.last; old != nil {
		*old = tar.Header{Name: old.Name, AccessTime: old.AccessTime, ModTime: old.ModTime}
	}
	next.Name = strings.Clone(next.Name) // the name may be a substring that keeps the whole header alive
	w.last = next
}

// countNewDirs counts the parent directories of name that have not been charged yet. They are created implicitly, so an
// archive of deep paths could otherwise create far more directories than it has entries.
func (w *layerWriter) countNewDirs(name string) int64 {
	var n int64
	for dir := path.Dir(name); dir != "." && dir != "/" && !w.chargedDirs[dir]; dir = path.Dir(dir) {
		w.chargedDirs[dir] = true
		n++
	}
	return n
}

func escapes(clean string) bool { return clean == ".." || strings.HasPrefix(clean, "../") }

// keepSafeAttributes drops the extended attributes that could affect the node: those of overlayfs, those of security
// modules other than file capabilities, and ACLs, which refer to the node's users.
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
