package changes

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// A file is a series of frames:
//
//	version 1 | length of the message 4 | time of the newest record 8 | encrypted message
//
// The first frame is JSON: the stream in a segment, and the progress in progressFile. A segment's further frames are lines of records.
const (
	formatVersion = 1
	frameHeader   = 1 + 4 + 8
	frameOverhead = frameHeader + encryption.Overhead
	// progressFile is the number of the only file that is not a segment.
	progressFile = 0
	maxFileBytes = 2 * segmentBytes
	// minFree is the free disk space that the history leaves for Raft.
	minFree = 64 << 20
)

var errTorn = errors.New("the file ends in the middle of a frame")

// errUnreadable is wrapped by an error that says nothing about a file's content, such as an I/O error or a lack of descriptors.
var errUnreadable = errors.New("the file cannot be read")

// directory reads and writes the numbered files.
type directory struct{ dir, cluster string }

func (d directory) path(number uint64) string {
	return filepath.Join(d.dir, strconv.FormatUint(number, 10))
}

// exists reports whether a file is known to exist.
func (d directory) exists(number uint64) bool {
	_, err := os.Lstat(d.path(number))
	return err == nil
}

// context binds a frame to its cluster, file and header.
func (d directory) context(number uint64, header []byte) []byte {
	return fmt.Appendf(nil, "changes %s %d %s", d.cluster, number, header)
}

// frame appends a frame to data.
func (d directory) frame(data []byte, ring encryption.Ring, number uint64, newest time.Time, content []byte) ([]byte, error) {
	header := binary.BigEndian.AppendUint32([]byte{formatVersion}, uint32(len(content)+encryption.Overhead))
	header = binary.BigEndian.AppendUint64(header, uint64(newest.UnixMicro()))
	sealed, err := ring.Seal(content, d.context(number, header))
	return append(append(data, header...), sealed...), err
}

// firstFrame returns the beginning of a file.
func (d directory) firstFrame(ring encryption.Ring, number uint64, head any) ([]byte, error) {
	content, err := json.Marshal(head)
	if err != nil {
		return nil, err
	}
	return d.frame(nil, ring, number, time.Time{}, content)
}

// extend indexes the lines in s, and returns the bytes that its file grows by. It changes s even if it fails, so the
// caller must then discard s.
func (d directory) extend(s *segment, lines string) (data []byte, err error) {
	if s.size == 0 {
		if data, err = d.firstFrame(s.ring, s.number, s.stream); err != nil {
			return nil, err
		}
	}
	s.index(lines)
	data, err = d.frame(data, s.ring, s.number, s.newest, []byte(lines))
	s.size += len(data)
	return data, err
}

// append adds data to a file, which it creates if necessary. If it fails, part of the data may have been written.
func (d directory) append(number uint64, data []byte) error {
	file, err := os.OpenFile(d.path(number), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

// contents is the readable part of a file.
type contents struct {
	head, lines []byte
	size        int
	key         string
}

// read decrypts a file, skipping the frames that are older than since. If the file is damaged, it returns the error together
// with the frames before the damage.
func (d directory) read(ring encryption.Ring, number uint64, since time.Time) (c contents, err error) {
	data, err := d.bytes(number)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return contents{}, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	c.size = len(data)
	for err == nil && len(data) > 0 {
		var header, sealed, content []byte
		if header, sealed, data, err = cutFrame(data); err != nil {
			break
		}
		newest := int64(binary.BigEndian.Uint64(header[5:]))
		if newest < since.UnixMicro() && c.head != nil {
			continue
		}
		content, err = ring.Open(sealed, d.context(number, header))
		if c.head == nil {
			c.head = content
			c.key, _ = encryption.KeyID(sealed) // Open reports the same error
		} else {
			c.lines = append(c.lines, content...)
		}
	}
	return c, err
}

// bytes returns the first maxFileBytes of a file. Do not use the data on error.
func (d directory) bytes(number uint64) ([]byte, error) {
	file, err := os.Open(d.path(number))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(info.Size(), maxFileBytes))
	_, err = io.ReadFull(file, data)
	return data, err
}

func cutFrame(data []byte) (header, sealed, rest []byte, err error) {
	if data[0] != formatVersion {
		return nil, nil, nil, fmt.Errorf("unsupported frame version %d; this build reads version %d", data[0], formatVersion)
	}
	if len(data) < frameHeader {
		return nil, nil, nil, errTorn
	}
	end := frameHeader + int64(binary.BigEndian.Uint32(data[1:]))
	if end > int64(len(data)) {
		return nil, nil, nil, errTorn
	}
	return data[:frameHeader], data[frameHeader:end], data[end:], nil
}

// prepare creates the directory. It fails if the disk is nearly full.
func (d directory) prepare() error {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return err
	}
	// If the free space is unknown, go ahead, because a write to a full disk reports its own error.
	if free, size, err := datadir.Space(d.dir); err == nil && size > 0 && free < minFree {
		return fmt.Errorf("the disk that contains %s has less than %d MiB free", d.dir, minFree>>20)
	}
	return nil
}
