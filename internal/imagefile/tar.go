package imagefile

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
)

// maxMembers limits the number of files in an archive. A real archive has only a few per layer.
const maxMembers = 100_000

// tarFile gives random access to the members of an archive, which may be compressed.
type tarFile struct {
	file    *os.File
	temp    bool // file is a decompressed copy, to be removed
	members map[string]member
}

type member struct {
	offset, size int64
	link         string // the target, if the member is a link
}

// openTar lists an archive. A compressed one is unpacked below tmp first, up to limit bytes.
func openTar(ctx context.Context, file, tmp string, limit int64) (*tarFile, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	t := &tarFile{file: f, members: map[string]member{}}
	if err := t.inflate(ctx, tmp, limit); err != nil {
		return nil, errors.Join(err, t.close())
	}
	if err := t.index(); err != nil {
		return nil, errors.Join(err, t.close())
	}
	return t, nil
}

func (t *tarFile) close() error {
	err := t.file.Close()
	if t.temp {
		err = errors.Join(err, os.Remove(t.file.Name()))
	}
	return err
}

// inflate replaces a compressed file by a plain copy.
func (t *tarFile) inflate(ctx context.Context, tmp string, limit int64) error {
	info, err := t.file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%w: not a regular file", ErrCorrupt)
	}
	plain, packed, err := Decompress(t.file)
	if err != nil {
		return err
	}
	defer plain.Close()
	if !packed {
		_, err := t.file.Seek(0, io.SeekStart)
		return err
	}
	out, err := os.CreateTemp(tmp, "archive-")
	if err != nil {
		return err
	}
	// Switch files before copying, so that the caller's t.close cleans up the temporary file if the copy fails.
	compressed := t.file
	t.file = out
	t.temp = true
	err = Copy(ctx, out, plain, limit)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: it is truncated: %w", ErrCorrupt, err)
	}
	closeErr := compressed.Close()
	if err := errors.Join(err, closeErr); err != nil {
		return err
	}
	_, err = out.Seek(0, io.SeekStart)
	return err
}

// Copy copies until ctx ends, and fails after more than limit bytes.
func Copy(ctx context.Context, to io.Writer, from io.Reader, limit int64) error {
	left := limit
	for ctx.Err() == nil {
		n, err := io.CopyN(to, from, min(left, 4<<20)+1)
		left -= n
		switch {
		case left < 0:
			return fmt.Errorf("%w: it exceeds the limit of %d bytes", ErrTooLarge, limit)
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
	return ctx.Err()
}

// index notes where each member's content lies. The tar reader seeks over contents, so this is quick.
func (t *tarFile) index() error {
	r := tar.NewReader(t.file)
	for {
		hdr, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: not a whole tar archive: %w", ErrCorrupt, err)
		}
		if len(t.members) >= maxMembers {
			return fmt.Errorf("%w: more than %d files in the archive", ErrTooLarge, maxMembers)
		}
		offset, err := t.file.Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		name := path.Clean(hdr.Name)
		switch hdr.Typeflag {
		case tar.TypeReg:
			if isSparse(hdr) {
				return fmt.Errorf("%w: %q is a sparse file", ErrCorrupt, hdr.Name)
			}
			t.members[name] = member{offset: offset, size: hdr.Size}
		case tar.TypeLink:
			t.members[name] = member{link: path.Clean(hdr.Linkname)}
		case tar.TypeSymlink: // older docker-save archives share layers in this way
			t.members[name] = member{link: path.Join(path.Dir(name), hdr.Linkname)}
		}
	}
}

// isSparse reports whether a member is a sparse file. Its bytes in the archive differ from its content, so it cannot be read
// by offset.
func isSparse(hdr *tar.Header) bool {
	for key := range hdr.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// open returns a member's content. Links are followed among the members, never in the file system.
func (t *tarFile) open(name string) (*io.SectionReader, error) {
	at := path.Clean(name)
	m, ok := t.members[at]
	if ok && m.link != "" {
		at = m.link
		m, ok = t.members[at]
	}
	if !ok || m.link != "" {
		return nil, fmt.Errorf("%w: the archive has %w %.200q", ErrCorrupt, ErrNoFile, at)
	}
	return io.NewSectionReader(t.file, m.offset, m.size), nil
}
