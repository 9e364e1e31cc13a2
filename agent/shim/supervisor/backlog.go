//go:build linux && cgo

package supervisor

import (
	"io"
	"slices"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// maxBacklog bounds the kept output of one stream, in bytes.
const maxBacklog = 256 << 10

// backlog is the latest output of one stream, kept for the first peer.
type backlog struct {
	data    []byte
	dropped int64 // the offset of data
}

func (b *backlog) add(text []byte) {
	b.data = append(b.data, text...)
	if extra := len(b.data) - maxBacklog; extra > 0 {
		b.data = b.data[extra:]
		b.dropped += int64(extra)
	}
}

// send writes the kept output from the offset on.
func (b *backlog) send(to io.Writer, kind protocol.FrameKind, offset int64) error {
	skip := min(max(offset-b.dropped, 0), int64(len(b.data)))
	for part := range slices.Chunk(b.data[skip:], protocol.MaxFrame) {
		if err := protocol.WriteFrame(to, kind, part); err != nil {
			return err
		}
	}
	return nil
}
