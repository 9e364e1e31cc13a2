package imagefile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxZstdWindow limits the decoder's memory. The zstd command itself needs a flag to write or read a larger window.
const maxZstdWindow = 128 << 20

// Decompress detects gzip and zstd by their first bytes, not by what a manifest or a file name says. The
// reader must be closed; that does not close r.
func Decompress(r io.Reader) (plain io.ReadCloser, compressed bool, err error) {
	buffered := bufio.NewReaderSize(r, 64<<10)
	// io.EOF only means that the input is shorter than four bytes. Whatever was read is still examined.
	head, err := buffered.Peek(4)
	if err != nil && err != io.EOF {
		return nil, false, err
	}
	switch LayerType(head) {
	case ociv1.MediaTypeImageLayerGzip:
		z, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, true, fmt.Errorf("%w: gzip: %w", ErrCorrupt, err)
		}
		return z, true, nil
	case ociv1.MediaTypeImageLayerZstd:
		z, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, true, fmt.Errorf("%w: zstd: %w", ErrCorrupt, err)
		}
		return z.IOReadCloser(), true, nil
	}
	return io.NopCloser(buffered), false, nil
}

// LayerType returns the media type of a layer from its first four bytes.
func LayerType(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b}):
		return ociv1.MediaTypeImageLayerGzip
	case bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd}), skippableFrame(head):
		return ociv1.MediaTypeImageLayerZstd
	}
	return ociv1.MediaTypeImageLayer
}

// skippableFrame reports whether head begins a zstd frame of metadata, which pzstd writes first. Such frames have the
// magic numbers 0x184D2A50 to 0x184D2A5F, in little endian.
func skippableFrame(head []byte) bool {
	return len(head) > 0 && head[0]&0xf0 == 0x50 && bytes.HasPrefix(head[1:], []byte{0x2a, 0x4d, 0x18})
}
