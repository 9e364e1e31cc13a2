package shadow

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	indexBuffer = 64 << 10
	// clockTolerance is how far the wall clock may go back before the index is discarded. It is far below the settle time.
	clockTolerance = 2 * time.Millisecond
)

// record says that a settled file was equal to its copy. That remains true for as long as neither has changed. The record of
// a directory has only the source.
type record struct {
	source version
	target targetState
}

// targetState is what the index knows about a copy.
type targetState struct {
	inode uint64
	ctime int64
	bytes int64
	links uint64
}

// indexHeader holds the conditions under which the records of an index are valid.
type indexHeader struct {
	identity    string // the format, the boot, the source's mount and its root
	clockOffset int64
}

func newHeader(bootID string, root int) (indexHeader, error) {
	// A kernel that has no unique mount IDs returns the ordinary one.
	var st unix.Statx_t
	if err := unix.Statx(root, "", unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_MNT_ID_UNIQUE, &st); err != nil {
		return indexHeader{}, fmt.Errorf("stat the volume: %w", err)
	}
	identity := fmt.Sprintf("holt shadow index 1, boot %s, mount %d, device %d:%d, root %d, created %d.%09d\n",
		bootID, st.Mnt_id, st.Dev_major, st.Dev_minor, st.Ino, st.Btime.Sec, st.Btime.Nsec)
	offset, err := clockOffset()
	return indexHeader{identity: identity, clockOffset: offset}, err
}

func (h indexHeader) encode() []byte {
	return binary.LittleEndian.AppendUint64([]byte(h.identity), uint64(h.clockOffset))
}

// indexWriter appends records in the order of their keys. Each has a length of two bytes, then varints with the length of
// the prefix that it shares with the previous key and with its fields, and then the rest of its key.
type indexWriter struct {
	file    *os.File
	out     *bufio.Writer
	lastKey []byte
	frame   []byte
}

func createIndex(path string, header indexHeader) (*indexWriter, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	w := &indexWriter{file: file, out: bufio.NewWriterSize(file, indexBuffer)}
	_, _ = w.out.Write(header.encode()) // fits into the empty buffer
	return w, nil
}

// add returns the size of the record in the file.
func (w *indexWriter) add(key []byte, r record) (int, error) {
	shared := 0
	for shared < min(len(key), len(w.lastKey)) && key[shared] == w.lastKey[shared] {
		shared++
	}
	w.frame = append(w.frame[:0], 0, 0)
	for _, number := range [...]uint64{
		uint64(shared),
		r.source.device, r.source.inode, uint64(r.source.size), uint64(r.source.mtime), uint64(r.source.ctime),
		r.target.inode, uint64(r.target.ctime), uint64(r.target.bytes), r.target.links,
	} {
		w.frame = binary.AppendUvarint(w.frame, number)
	}
	w.frame = append(w.frame, key[shared:]...)
	binary.LittleEndian.PutUint16(w.frame, uint16(len(w.frame)-2))
	w.lastKey = append(w.lastKey[:0], key...)
	return w.out.Write(w.frame)
}

func (w *indexWriter) close() error {
	return errors.Join(w.out.Flush(), w.file.Close())
}

// indexReader streams an index. It stops at the first record that it cannot read, which is safe because a file without a
// record is compared.
type indexReader struct {
	file        *os.File // nil if there is no valid index
	in          *bufio.Reader
	clockOffset int64
	validSize   int64 // where the current record ends in the file
	hasRecord   bool
	key         []byte
	record      record
}

// openIndex returns a reader at the first record. If the index is no longer valid, it deletes it and returns an empty reader.
func openIndex(path string, current indexHeader) (*indexReader, error) {
	empty := &indexReader{clockOffset: current.clockOffset}
	file, err := os.Open(path)
	if errors.Is(err, unix.ENOENT) {
		return empty, nil
	}
	if err != nil {
		return nil, err
	}
	r := &indexReader{file: file, in: bufio.NewReaderSize(file, indexBuffer)}
	header := make([]byte, len(current.encode()))
	_, err = io.ReadFull(r.in, header)
	r.validSize = int64(len(header))
	r.clockOffset = int64(binary.LittleEndian.Uint64(header[len(current.identity):]))
	clockWentBack := current.clockOffset < r.clockOffset-int64(clockTolerance)
	if err != nil || !bytes.HasPrefix(header, []byte(current.identity)) || clockWentBack {
		r.close()
		return empty, os.Remove(path)
	}
	r.next()
	return r, nil
}

func (r *indexReader) close() {
	if r.file != nil {
		r.file.Close()
	}
}

// next moves to the next record. At the end, it clears hasRecord and keeps the last key.
func (r *indexReader) next() {
	r.hasRecord = false
	length, err := r.in.Peek(2)
	if err != nil {
		return
	}
	frame, err := r.in.Peek(2 + int(binary.LittleEndian.Uint16(length)))
	if err != nil {
		return
	}
	rest := frame[2:]
	var numbers [10]uint64
	for i := range numbers {
		number, size := binary.Uvarint(rest)
		if size <= 0 {
			return
		}
		numbers[i] = number
		rest = rest[size:]
	}
	shared := numbers[0]
	if shared > uint64(len(r.key)) {
		return
	}
	r.key = append(r.key[:shared], rest...)
	r.record = record{
		source: version{inodeID{numbers[1], numbers[2]}, int64(numbers[3]), int64(numbers[4]), int64(numbers[5])},
		target: targetState{numbers[6], int64(numbers[7]), int64(numbers[8]), numbers[9]},
	}
	r.hasRecord = true
	r.validSize += int64(len(frame))
	_, _ = r.in.Discard(len(frame)) // Peek has buffered these bytes
}

// find returns the record of a key if the source still has the recorded version. The keys of the calls must increase.
func (r *indexReader) find(key []byte, source version) (record, bool) {
	for r.hasRecord && bytes.Compare(r.key, key) < 0 {
		r.next()
	}
	return r.record, r.hasRecord && bytes.Equal(r.key, key) && r.record.source == source
}

// mergePartialIndex saves the work of an interrupted Update. It appends the records that the pass did not reach to its
// partial index, which then replaces the index. It may be interrupted too.
func mergePartialIndex(ctx context.Context, partialPath, indexPath string, current indexHeader) error {
	partial, err := openIndex(partialPath, current)
	if err != nil || partial.file == nil {
		return err
	}
	defer partial.close()
	for partial.hasRecord {
		if err := ctx.Err(); err != nil {
			return err
		}
		partial.next()
	}
	old, err := openIndex(indexPath, current)
	if err != nil {
		return err
	}
	defer old.close()
	if err := os.Truncate(partialPath, partial.validSize); err != nil {
		return err
	}
	file, err := os.OpenFile(partialPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	w := &indexWriter{file: file, out: bufio.NewWriterSize(file, indexBuffer)}
	for old.hasRecord && err == nil && ctx.Err() == nil {
		if bytes.Compare(old.key, partial.key) > 0 {
			_, err = w.add(old.key, old.record)
		}
		old.next()
	}
	if err := errors.Join(err, ctx.Err(), w.close()); err != nil {
		return err
	}
	return os.Rename(partialPath, indexPath)
}
