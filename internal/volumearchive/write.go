//go:build linux

package volumearchive

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
)

// WriteDir writes the archive of a directory that nothing changes meanwhile.
func WriteDir(w io.Writer, dir string) error {
	out := newWriter(w, dirFormat)
	if err := walk(context.Background(), dir, maxPath, out.entry); err != nil {
		return err
	}
	return out.close()
}

// writer encodes the headers itself, because archive/tar cannot write sparse files.
type writer struct {
	buf    *bufio.Writer // keeps the first error
	hash   hash.Hash
	format string
}

func newWriter(w io.Writer, format string) writer {
	sum := sha256.New()
	out := writer{bufio.NewWriterSize(io.MultiWriter(sum, w), bufferSize), sum, format}
	out.records(tar.TypeXGlobalHeader, map[string]string{"comment": format})
	return out
}

func (w writer) close() error {
	// padded writes to w.buf, which remembers an error and returns it from Flush.
	w.padded(make([]byte, 2*blockSize))
	if err := w.buf.Flush(); err != nil {
		return err
	}
	w.padded(hashBlock(w.hash))
	return w.buf.Flush()
}

// entry writes a header, and the content of a regular file.
func (w writer) entry(h *tar.Header, content *os.File) error {
	records := map[string]string{"path": h.Name, "uid": strconv.Itoa(h.Uid), "gid": strconv.Itoa(h.Gid), "mtime": paxTime(h)}
	maps.Copy(records, h.PAXRecords)
	if h.Linkname != "" {
		records["linkpath"] = h.Linkname
	}
	extents, dataBytes, err := dataExtents(content, h.Size, maxExtents)
	if err != nil {
		return err
	}
	size := totalLength(extents)
	// An image is exempt, because its whole size is reserved on the disk.
	if w.format == dirFormat && size/maxGrowth > dataBytes {
		return fmt.Errorf("%q has %d MiB of data between more than %d holes, and would take %d MiB in an archive; "+
			"pack it from a pod with tar --sparse, or remove it", h.Name, dataBytes>>20, maxExtents, size>>20)
	}
	var sparseMap []byte
	if size < h.Size {
		records["GNU.sparse.major"] = "1"
		records["GNU.sparse.minor"] = "0"
		records["GNU.sparse.name"] = h.Name
		records["GNU.sparse.realsize"] = strconv.FormatInt(h.Size, 10)
		sparseMap = fmt.Appendf(nil, "%d\n", len(extents)+1)
		for _, e := range append(extents, extent{h.Size, 0}) {
			sparseMap = fmt.Appendf(sparseMap, "%d\n%d\n", e.offset, e.length)
		}
		size += int64(len(sparseMap)) + padding(int64(len(sparseMap)))
	}
	if size >= 1<<33 {
		records["size"] = strconv.FormatInt(size, 10)
	}
	// These three calls write to w.buf, which remembers an error and returns it from the checked writes below.
	w.records(tar.TypeXHeader, records)
	w.padded(ustar(h, size))
	w.padded(sparseMap)
	for _, e := range extents {
		if _, err := io.CopyN(w.buf, io.NewSectionReader(content, e.offset, e.length), e.length); err != nil {
			return err
		}
	}
	_, err = w.buf.Write(make([]byte, padding(size)))
	return err
}

func paxTime(h *tar.Header) string {
	seconds := h.ModTime.Unix()
	nanos := h.ModTime.Nanosecond()
	if seconds < 0 && nanos > 0 {
		return fmt.Sprintf("-%d.%09d", -seconds-1, 1e9-nanos)
	}
	return fmt.Sprintf("%d.%09d", seconds, nanos)
}

// records writes an extended header. Each record begins with its own length.
func (w writer) records(kind byte, records map[string]string) {
	var body []byte
	for _, key := range slices.Sorted(maps.Keys(records)) {
		line := " " + key + "=" + records[key] + "\n"
		length := len(line) + len(strconv.Itoa(len(line)+len(strconv.Itoa(len(line)))))
		body = fmt.Appendf(body, "%d%s", length, line)
	}
	w.padded(ustar(&tar.Header{Name: "PaxHeader", Typeflag: kind, Mode: 0o600}, int64(len(body))))
	w.padded(body)
}

func (w writer) padded(data []byte) {
	_, _ = w.buf.Write(append(data, make([]byte, padding(int64(len(data))))...)) // the next checked write returns the error
}

// ustar returns a header block. A value that does not fit is truncated or zero; the PAX records hold the full value.
func ustar(h *tar.Header, size int64) []byte {
	block := make([]byte, blockSize)
	octal := func(at, width int, value int64) {
		if value < 0 || value >= 1<<(3*(width-1)) {
			value = 0
		}
		copy(block[at:], fmt.Sprintf("%0*o", width-1, value))
	}
	copy(block[:100], h.Name)
	octal(100, 8, h.Mode)
	octal(108, 8, int64(h.Uid))
	octal(116, 8, int64(h.Gid))
	octal(124, 12, size)
	octal(136, 12, h.ModTime.Unix())
	copy(block[148:], "        ")
	block[156] = h.Typeflag
	copy(block[157:257], h.Linkname)
	copy(block[257:], "ustar\x0000")
	octal(329, 8, h.Devmajor)
	octal(337, 8, h.Devminor)
	sum := 0
	for _, b := range block {
		sum += int(b)
	}
	copy(block[148:], fmt.Sprintf("%06o\x00", sum))
	return block
}
