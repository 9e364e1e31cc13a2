package crilog

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"time"
)

// MaxLine is the longest text of one line, in bytes, as in containerd and CRI-O.
const MaxLine = 16 << 10

// batchSize is how much formatted text may accumulate while more input is available.
const batchSize = 32 << 10

// Stream says where a line came from.
type Stream string

// The streams of a container.
const (
	Stdout Stream = "stdout"
	Stderr Stream = "stderr"
)

// Copy logs each line of from with the time when it was read. It stops at EOF or at any error, such as a closed file, a
// deadline or a terminal hangup. A final line without a newline is logged as a full line.
func (l *Log) Copy(from io.Reader, stream Stream) {
	in := bufio.NewReaderSize(from, MaxLine)
	var out []byte
	for {
		text, err := in.ReadSlice('\n')
		switch {
		case err == nil:
			out = appendLine(out, stream, 'F', text[:len(text)-1])
		case errors.Is(err, bufio.ErrBufferFull):
			out = appendLine(out, stream, 'P', text)
		case len(text) > 0:
			out = appendLine(out, stream, 'F', text)
		}
		ended := err != nil && !errors.Is(err, bufio.ErrBufferFull)
		if ended || len(out) >= batchSize || !hasBufferedLine(in) {
			if len(out) > 0 {
				l.write(out) // a failed write loses these lines but does not stop the copy; Close reports it
				l.pace.Load().wait(len(out))
			}
			out = out[:0]
		}
		if ended {
			return
		}
	}
}

// hasBufferedLine reports whether the next line can be read without waiting for the container.
func hasBufferedLine(in *bufio.Reader) bool {
	waiting, _ := in.Peek(in.Buffered()) // cannot fail for bytes that are already buffered
	return len(waiting) == MaxLine || bytes.IndexByte(waiting, '\n') >= 0
}

func appendLine(out []byte, stream Stream, tag byte, text []byte) []byte {
	out = time.Now().UTC().AppendFormat(out, time.RFC3339Nano)
	out = append(out, ' ')
	out = append(out, stream...)
	out = append(out, ' ', tag, ' ')
	out = append(out, text...)
	return append(out, '\n')
}
