package encryption

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	chunkSize    = 64 << 10
	saltSize     = 32
	streamHeader = HeaderSize + saltSize
)

var errClosed = errors.New("write to a closed stream")

// chunks seals or opens the chunks of one stream, in order.
type chunks struct {
	aead           cipher.AEAD
	additionalData []byte // the stream's header and context
	next           uint64
}

func (m *member) chunks(header, context []byte) (chunks, error) {
	key, err := hkdf.Key(sha256.New, m.Secret[:], header[HeaderSize:streamHeader], "holt seal: stream", secretSize)
	if err != nil {
		return chunks{}, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return chunks{}, err
	}
	aead, err := cipher.NewGCM(block)
	return chunks{aead: aead, additionalData: additionalData(header, context)}, err
}

// nonce returns the nonce of the next chunk and advances the counter. The nonce holds the chunk's number, and a flag for the
// last chunk.
func (c *chunks) nonce(last bool) []byte {
	nonce := make([]byte, 12)
	binary.BigEndian.PutUint64(nonce[3:], c.next)
	c.next++
	if last {
		nonce[11] = 1
	}
	return nonce
}

// writer seals a stream.
type writer struct {
	to io.Writer
	chunks
	buf []byte // the plaintext of the next chunk, with spare capacity for its tag
	err error  // once set, nothing more is written
}

// NewWriter starts a sealed stream on w. NewReader needs the same context to decrypt it. The stream is complete only after
// Close has returned nil, and Close does not close w. The writer buffers one chunk.
func (r Ring) NewWriter(w io.Writer, context []byte) (io.WriteCloser, error) {
	m, err := r.primary()
	if err != nil {
		return nil, err
	}
	header := m.appendHeader(make([]byte, 0, streamHeader), formatStream)[:streamHeader]
	if _, err := rand.Read(header[HeaderSize:]); err != nil {
		return nil, err
	}
	c, err := m.chunks(header, context)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(header); err != nil {
		return nil, err
	}
	return &writer{to: w, chunks: c, buf: make([]byte, 0, chunkSize+tagSize)}, nil
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (n int, err error) {
	for len(p) > 0 && w.err == nil {
		if len(w.buf) == chunkSize { // more data follows, so this chunk is not the last
			// A failure is kept in w.err, which stops this loop and fails all later calls.
			w.flush(false)
			continue
		}
		part := p[:min(len(p), chunkSize-len(w.buf))]
		w.buf = append(w.buf, part...)
		p = p[len(part):]
		n += len(part)
	}
	return n, w.err
}

// Close seals the end of the stream.
func (w *writer) Close() error {
	if w.err != nil {
		return w.err
	}
	// flush leaves its error in w.err. Return that, and make all later calls fail.
	w.flush(true)
	err := w.err
	w.err = errors.Join(err, errClosed)
	return err
}

// flush seals and writes the buffered chunk. It leaves a write error in w.err, which Write and Close return.
func (w *writer) flush(last bool) {
	nonce := w.nonce(last)
	sealed := w.aead.Seal(w.buf[:0], nonce, w.buf, w.additionalData)
	_, w.err = w.to.Write(sealed)
	w.buf = w.buf[:0]
}

// reader opens a stream.
type reader struct {
	from io.Reader
	chunks
	buf  []byte // room for a chunk and the first byte after it
	peek []byte // the first byte of the next chunk, if it has been read
	rest []byte // the unread plaintext of the current chunk; a slice of buf
	err  error  // what to return once rest is empty
}

// NewReader opens a stream that was sealed for this context. NewReader and the reader fail with ErrUnknownKey, with an error
// of from, or with ErrTampered if the stream was modified, truncated or extended. Data that was read before an error is
// authentic, but only io.EOF means that it was complete. The reader buffers one chunk.
func (r Ring) NewReader(from io.Reader, context []byte) (io.Reader, error) {
	header := make([]byte, streamHeader)
	if _, err := io.ReadFull(from, header); isEnd(err) {
		return nil, fmt.Errorf("%w: the stream header is truncated", ErrTampered)
	} else if err != nil {
		return nil, err
	}
	if header[0] != formatStream {
		return nil, fmt.Errorf("%w: invalid stream header", ErrTampered)
	}
	m, err := r.find(header[1:HeaderSize])
	if err != nil {
		return nil, err
	}
	c, err := m.chunks(header, context)
	if err != nil {
		return nil, err
	}
	return &reader{from: from, chunks: c, buf: make([]byte, chunkSize+tagSize+1)}, nil
}

func isEnd(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	// fill leaves a failure or io.EOF in r.err, which is returned once the decrypted data is used up.
	for len(r.rest) == 0 && r.err == nil {
		r.fill()
	}
	if len(r.rest) == 0 {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// fill decrypts the next chunk. It reads one byte ahead to find out whether that chunk is the last.
// It leaves a failure, or io.EOF after the last chunk, in r.err. Read returns that once r.rest is used up.
func (r *reader) fill() {
	held := copy(r.buf, r.peek)
	n, err := io.ReadFull(r.from, r.buf[held:])
	if err != nil && !isEnd(err) {
		r.err = err
		return
	}
	last := err != nil
	number := r.next
	text := r.buf[:held+n]
	if !last {
		text = text[:chunkSize+tagSize]
		r.peek = append(r.peek[:0], r.buf[len(text)])
	}
	nonce := r.nonce(last)
	r.rest, err = r.aead.Open(text[:0], nonce, text, r.additionalData)
	strayEmptyChunk := last && len(r.rest) == 0 && number > 0 // only an empty stream has an empty chunk
	switch {
	case err != nil || strayEmptyChunk:
		r.rest = nil
		r.err = fmt.Errorf("%w: chunk %d of the stream is invalid", ErrTampered, number)
	case last:
		r.err = io.EOF
	}
}

// PlainSize returns the plaintext length of a sealed stream of the given length. It fails with ErrTampered if no stream can
// have that length.
func PlainSize(sealed int64) (int64, error) {
	const chunk = chunkSize + tagSize
	body := sealed - streamHeader
	count := body / chunk
	remainder := body % chunk

	endsInPartialChunk := remainder > tagSize
	endsInFullChunk := body >= chunk && remainder == 0
	isEmpty := body == tagSize
	if !endsInPartialChunk && !endsInFullChunk && !isEmpty {
		return 0, fmt.Errorf("%w: %d bytes is not a valid stream length", ErrTampered, sealed)
	}
	if remainder != 0 {
		count++
	}
	return body - count*tagSize, nil
}
