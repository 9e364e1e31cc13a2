package push

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/imagefile"
)

// parallel bounds the layers that are compressed or sent at once.
const parallel = 4

// blob is content as the servers keep it.
type blob struct {
	mediaType string
	digest    digest.Digest
	content   *io.SectionReader
}

func (b blob) descriptor() ociv1.Descriptor {
	return ociv1.Descriptor{MediaType: b.mediaType, Digest: b.digest, Size: b.content.Size()}
}

func (b blob) reader() io.Reader { return io.NewSectionReader(b.content, 0, b.content.Size()) }

// layer is one layer of an image. Its blob starts as the source's file, until pack adds the digest or compresses it.
type layer struct {
	blob
	diffID digest.Digest
	packed *os.File // nil if the source's file is compressed
}

func (img *Image) packLayers(ctx context.Context, out io.Writer) error {
	m := &meter{bar: progress.New(out), step: "compressing"}
	defer m.bar.End()
	for _, l := range img.layers {
		m.total += l.content.Size()
	}
	return inParallel(ctx, slices.Collect(maps.Values(img.layers)), func(ctx context.Context, l *layer) error { return l.pack(ctx, img.tmp, m) })
}

// pack compresses the blob and computes its digest, where the source has not done so already.
func (l *layer) pack(ctx context.Context, tmp string, m *meter) error {
	head := make([]byte, 4)
	n, _ := l.content.ReadAt(head, 0) // the next read has the same error
	l.mediaType = imagefile.LayerType(head[:n])
	content := io.TeeReader(l.reader(), m)
	switch {
	case l.mediaType == ociv1.MediaTypeImageLayer:
		return l.compress(ctx, content, tmp)
	case l.digest == "":
		return l.hash(ctx, content)
	}
	m.add(l.content.Size())
	return nil // the server verifies the digest
}

// compress writes the layer to a temporary file with zstd. Do not change the encoder's settings, or every layer would get
// a new digest and be sent again.
// Image.Close closes and removes the file, even if compress fails.
func (l *layer) compress(ctx context.Context, plain io.Reader, tmp string) (err error) {
	if l.packed, err = os.CreateTemp(tmp, "layer-"); err != nil {
		return err
	}
	sum := digest.SHA256.Digester()
	encoder, err := zstd.NewWriter(io.MultiWriter(l.packed, sum.Hash()), zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	if err != nil {
		return err
	}
	copyErr := l.copyVerified(ctx, encoder, plain)
	closeErr := encoder.Close() // close the encoder even if the copy failed
	if copyErr != nil {
		return copyErr
	}
	if closeErr != nil {
		return closeErr
	}
	size, err := l.packed.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	l.blob = blob{ociv1.MediaTypeImageLayerZstd, sum.Digest(), io.NewSectionReader(l.packed, 0, size)}
	return nil
}

// hash finds the digest of a compressed layer in Docker's older format, which lists only diff IDs.
func (l *layer) hash(ctx context.Context, compressed io.Reader) error {
	sum := digest.SHA256.Digester()
	plain, _, err := imagefile.Decompress(io.TeeReader(compressed, sum.Hash()))
	if err != nil {
		return err
	}
	defer plain.Close()
	if err := l.copyVerified(ctx, io.Discard, plain); err != nil {
		return err
	}
	l.digest = sum.Digest()
	return nil
}

// copyVerified copies a layer and checks its diff ID. Otherwise a damaged layer would get a valid digest,
// and fail only on the nodes.
func (l *layer) copyVerified(ctx context.Context, to io.Writer, plain io.Reader) error {
	sum := digest.SHA256.Digester()
	if err := imagefile.Copy(ctx, io.MultiWriter(to, sum.Hash()), plain, maxArchive); err != nil {
		return err
	}
	if sum.Digest() != l.diffID {
		return fmt.Errorf("%w: a layer should have the digest %.80q, but has %s: save the image again", imagefile.ErrCorrupt, l.diffID, sum.Digest())
	}
	return nil
}
