package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/holt-project/holt/internal/encryption"
)

const (
	// magic begins every file; the version of the format, one byte, follows it.
	magic         = "holt-backup"
	formatVersion = 1
	// maxHeader bounds the header, in bytes.
	maxHeader = 64 << 10
)

// Errors from reading a backup file. Compare them with errors.Is.
var (
	// ErrNotBackup means that the file is not a backup.
	ErrNotBackup = errors.New("the file is not a snapshot from holt snapshot save")
	// ErrVersion means that this binary does not know the file's format version.
	ErrVersion = errors.New("the snapshot was written by a newer version of Holt: use that version")
	// ErrDamaged means that the file is corrupt or truncated.
	ErrDamaged = errors.New("the snapshot is damaged or truncated")
	// ErrSealed means that the key ring lacks the key that decrypts the file. The error includes the key's ID.
	ErrSealed = errors.New("the snapshot is encrypted with a key that is not in the key ring")
)

// damagedIfTruncated turns an early end of the file into ErrDamaged, and returns other errors unchanged.
func damagedIfTruncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrDamaged
	}
	return err
}

// Header describes a backup. It is never encrypted.
type Header struct {
	Created time.Time `json:"created"`
	// Cluster is the fingerprint of the cluster's CA, Server the name of the server that wrote the file.
	Cluster string `json:"cluster"`
	Server  string `json:"server"`
	// Holt and Kubernetes are the versions of the binary and of the API that it serves.
	Holt       string `json:"holt"`
	Kubernetes string `json:"kubernetes"`
	// ClusterCIDR and ServiceCIDR are the ranges that addresses in the state come from.
	ClusterCIDR string `json:"clusterCIDR"`
	ServiceCIDR string `json:"serviceCIDR"`
	// Revision, Index, Objects and Digest describe the saved state.
	Revision uint64 `json:"revision"`
	Index    uint64 `json:"index"`
	Objects  int    `json:"objects"`
	Digest   string `json:"digest"`
	// Key is the ID of the key that encrypted the body. It is empty for an unencrypted file.
	Key string `json:"key,omitempty"`
	// RecoveryKey is the ID of the recovery key that opens the file, if there is one. SealedKeys holds the bytes of the key ring,
	// sealed to that key. It is left out of listings.
	RecoveryKey string `json:"recoveryKey,omitempty"`
	SealedKeys  string `json:"-"`
}

// storedHeader is the JSON of the header in a file. v0.4.0 ignores the fields that it does not know.
type storedHeader struct {
	Header
	Sealed []byte `json:"sealedKeys,omitempty"`
}

// encode returns everything before the body.
func (h Header) encode() ([]byte, error) {
	data, err := json.Marshal(storedHeader{Header: h, Sealed: []byte(h.SealedKeys)})
	if err != nil {
		return nil, err
	}
	if len(data) > maxHeader {
		return nil, fmt.Errorf("the snapshot's header is too large (%d bytes)", len(data))
	}
	head := append([]byte(magic), formatVersion)
	return append(binary.BigEndian.AppendUint32(head, uint32(len(data))), data...), nil
}

// Write writes a backup file with the given header and body. It encrypts the body with the ring's primary key, unless the
// ring is empty. After an error, w may have a partial file, which readers reject.
func Write(w io.Writer, h Header, ring encryption.Ring, body io.WriterTo) error {
	h.Key = ring.Primary()
	if h.Key == "" {
		h.RecoveryKey = ""
		h.SealedKeys = ""
	}
	head, err := h.encode()
	if err != nil {
		return err
	}
	sum := sha256.New()
	all := io.MultiWriter(w, sum)
	if _, err := all.Write(head); err != nil {
		return err
	}
	frames := newFrameWriter(all)
	if err := writeBody(frames, head, ring, body); err != nil {
		return err
	}
	if err := frames.end(); err != nil {
		return err
	}
	_, err = w.Write(sum.Sum(nil))
	return err
}

func writeBody(w io.Writer, head []byte, ring encryption.Ring, body io.WriterTo) error {
	if ring.Primary() == "" {
		_, err := body.WriteTo(w)
		return err
	}
	sealed, err := ring.NewWriter(w, head)
	if err != nil {
		return err
	}
	if _, err := body.WriteTo(sealed); err != nil {
		return err // without Close, readers reject the stream as incomplete
	}
	return sealed.Close()
}

// File reads a backup file once, from beginning to end.
type File struct {
	Header
	head []byte
	r    io.Reader // the rest of the file after head
	sum  hash.Hash // of what was read so far, up to the checksum
	body *frameReader
}

// Open reads the header. The checksum is at the end of the file, so the header is unverified until the whole body is read.
func Open(from io.Reader) (*File, error) {
	r := bufio.NewReaderSize(from, maxFrame)
	head := make([]byte, len(magic)+1+4)
	// A file that is too short leaves zeros in head, and fails one of the checks below.
	if _, err := io.ReadFull(r, head); err != nil && !errors.Is(damagedIfTruncated(err), ErrDamaged) {
		return nil, err
	}
	if string(head[:len(magic)]) != magic {
		return nil, ErrNotBackup
	}
	if head[len(magic)] != formatVersion {
		return nil, ErrVersion
	}
	size := binary.BigEndian.Uint32(head[len(magic)+1:])
	if size > maxHeader {
		return nil, ErrDamaged
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, damagedIfTruncated(err)
	}
	f := &File{head: append(head, data...), r: r, sum: sha256.New()}
	var stored storedHeader
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, fmt.Errorf("%w: its header: %v", ErrDamaged, err)
	}
	f.Header = stored.Header
	f.SealedKeys = string(stored.Sealed)
	f.sum.Write(f.head) // writing to a hash never fails
	f.body = &frameReader{r: io.TeeReader(r, f.sum), done: f.checksum}
	return f, nil
}

// checksum reads the checksum at the end of the file, and compares it with the data that was read.
func (f *File) checksum() error {
	want := f.sum.Sum(nil)
	got := make([]byte, len(want)+1) // the extra byte detects trailing data
	// An early end is expected because of the extra byte, and the comparison catches a truncated checksum.
	n, err := io.ReadFull(f.r, got)
	if err != nil && !errors.Is(damagedIfTruncated(err), ErrDamaged) {
		return err
	}
	if !bytes.Equal(got[:n], want) {
		return ErrDamaged
	}
	return nil
}

// Verify reads the rest of the file and fails unless its checksum is right.
func (f *File) Verify() error {
	_, err := io.Copy(io.Discard, f.body)
	return err
}

// Body returns the state machine's snapshot, decrypted. The reader returns io.EOF only after it has verified the whole
// file. Body fails with ErrSealed if the ring lacks the file's key.
func (f *File) Body(ring encryption.Ring) (io.Reader, error) {
	if f.Key == "" {
		return f.body, nil
	}
	if !ring.Has(f.Key) {
		return nil, fmt.Errorf("%w: %s", ErrSealed, f.Key)
	}
	opened, err := ring.NewReader(f.body, f.head)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return tamperReader{opened}, nil
}

// tamperReader reports a failed decryption as ErrDamaged.
type tamperReader struct{ r io.Reader }

func (g tamperReader) Read(p []byte) (int, error) {
	n, err := g.r.Read(p)
	if errors.Is(err, encryption.ErrTampered) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return n, err
}

// Reopen decrypts the file with the ring, and writes an unencrypted copy that any cluster can read.
func (f *File) Reopen(w io.Writer, ring encryption.Ring) error {
	body, err := f.Body(ring)
	if err != nil {
		return err
	}
	return Write(w, f.Header, encryption.Ring{}, writerTo{body})
}

// writerTo adapts a reader to io.WriterTo.
type writerTo struct{ r io.Reader }

func (c writerTo) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, c.r) }
