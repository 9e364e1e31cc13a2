package volumearchive

import (
	"archive/tar"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
)

// archive/tar hides the map of a sparse file, and returns its holes as zeros, which takes hours for a hole of 100 TiB. So this
// file reads the map a second time, from the bytes that archive/tar has already accepted as headers.

var errSparseMap = errors.New("the map of a sparse file does not match its data")

// extent is a part of a file that is not a hole.
type extent struct{ offset, length int64 }

func (e extent) end() int64 { return e.offset + e.length }

func totalLength(extents []extent) (sum int64) {
	for _, e := range extents {
		sum += e.length
	}
	return sum
}

// sparseExtents returns the extents of an entry in one of GNU's sparse formats. raw has the bytes of all the entry's headers.
func sparseExtents(h *tar.Header, raw []byte) (extents []extent, isSparse bool, err error) {
	version := h.PAXRecords["GNU.sparse.major"] + "." + h.PAXRecords["GNU.sparse.minor"]
	mapRecord := h.PAXRecords["GNU.sparse.map"]
	mapIsRecord := version == "0.0" || version == "0.1" || version == "." && mapRecord != ""
	isSparse = h.Typeflag == tar.TypeGNUSparse || version == "1.0" || mapIsRecord
	if !isSparse || h.Typeflag == tar.TypeXGlobalHeader {
		return nil, false, nil
	}
	header, rest, err := cutFileHeader(raw)
	if err != nil {
		return nil, true, err
	}
	storedBytes := sizeField(header)
	if record := h.PAXRecords["size"]; record != "" {
		storedBytes = decimal(record)
	}

	var numbers []int64
	switch {
	case h.Typeflag == tar.TypeGNUSparse:
		numbers = oldGNUMap(header, rest)
	case mapIsRecord:
		for field := range strings.FieldsFuncSeq(mapRecord, func(r rune) bool { return r == ',' }) {
			numbers = append(numbers, decimal(field))
		}
	default:
		numbers = inlineMap(rest)
		storedBytes -= int64(len(rest))
	}
	extents, err = pairUp(numbers, h.Size)
	if err == nil && totalLength(extents) != storedBytes {
		err = errSparseMap
	}
	return extents, true, err
}

// cutFileHeader skips the extended headers, and returns the file's own header block and the blocks after it.
func cutFileHeader(raw []byte) (header, rest []byte, err error) {
	extended := []byte{tar.TypeXHeader, tar.TypeGNULongName, tar.TypeGNULongLink}
	for len(raw) >= blockSize {
		header = raw[:blockSize]
		raw = raw[blockSize:]
		if !slices.Contains(extended, header[156]) {
			return header, raw, nil
		}
		size := sizeField(header)
		if size < 0 || size > int64(len(raw))-padding(size) {
			break
		}
		raw = raw[size+padding(size):]
	}
	return nil, nil, errSparseMap
}

// oldGNUMap returns the offsets and lengths in a header of the type S, and in the extension blocks after it.
func oldGNUMap(header, extensions []byte) (numbers []int64) {
	const (
		fieldSize = 12
		pairSize  = 2 * fieldSize
	)
	tables := [][]byte{header[386:][:4*pairSize]}
	for block := range slices.Chunk(extensions, blockSize) {
		tables = append(tables, block[:21*pairSize])
	}
	for _, table := range tables {
		for pair := range slices.Chunk(table, pairSize) {
			if pair[0] == 0 {
				break
			}
			numbers = append(numbers, numericField(pair[:fieldSize]), numericField(pair[fieldSize:]))
		}
	}
	return numbers
}

// inlineMap returns the offsets and lengths in a map of the format 1.0, whose first line is the number of extents.
func inlineMap(blocks []byte) (numbers []int64) {
	first, rest, _ := strings.Cut(string(blocks), "\n")
	count := decimal(first)
	for line := range strings.Lines(rest) {
		if int64(len(numbers)/2) >= count {
			break
		}
		numbers = append(numbers, decimal(strings.TrimSuffix(line, "\n")))
	}
	return numbers
}

// pairUp turns offsets and lengths into extents. They must be in order, and lie within the file.
func pairUp(numbers []int64, size int64) (extents []extent, err error) {
	if len(numbers)%2 != 0 {
		return nil, errSparseMap
	}
	var end int64
	for pair := range slices.Chunk(numbers, 2) {
		e := extent{pair[0], pair[1]}
		if e.offset < end || e.length < 0 || e.length > size-e.offset {
			return nil, errSparseMap
		}
		end = e.end()
		if e.length > 0 {
			extents = append(extents, e)
		}
	}
	return extents, nil
}

func sizeField(header []byte) int64 { return numericField(header[124:136]) }

// numericField decodes a field of a header, which is octal, or binary if its first bit is set. It returns -1 for an invalid one.
func numericField(field []byte) int64 {
	if field[0] == 0x80 && isZero(field[1:len(field)-8]) {
		return int64(binary.BigEndian.Uint64(field[len(field)-8:]))
	}
	n, err := strconv.ParseInt("0"+strings.Trim(string(field), " \x00"), 8, 64)
	if err != nil {
		return -1
	}
	return n
}

// decimal returns -1 for an invalid number.
func decimal(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// content is the content of an entry.
type content struct {
	extents []extent
	sparse  bool
	// data has the bytes of the extents, one after another. unread lists those that are still in it.
	data   io.Reader
	unread []extent
}

// ReadAt fills p with data and with the zeros of holes, also beyond the end of the file. The archive is a stream, so the calls
// must go forward and skip no data. Errors wrap ErrDamaged, so that they can be told apart from errors in storing an entry.
func (c *content) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	end := offset + int64(len(p))
	for len(c.unread) > 0 && c.unread[0].offset < end {
		e := &c.unread[0]
		n := min(e.length, end-e.offset)
		if _, err := io.ReadFull(c.data, p[e.offset-offset:][:n]); err != nil {
			return 0, damaged(err)
		}
		e.offset += n
		e.length -= n
		if e.length == 0 {
			c.unread = c.unread[1:]
		}
	}
	return len(p), nil
}
