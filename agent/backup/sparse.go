package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/holt-project/holt/internal/restic"
)

// restic restore keeps only the holes that span a whole chunk of 512 KiB, and allocates any other file in full. So the agent
// writes sparse files itself, from the output of restic dump. restic restore then finds their content right, and only sets their
// metadata. A snapshot does not say which files are sparse, but its disk usage says how much there is to find.

const (
	blockSize = 4 << 10
	// minSparseFile is the size below which a file is left to restic, because each file takes a run of its own.
	minSparseFile = 64 << 10
	// negligibleHoles is the number of bytes in holes that may be filled.
	negligibleHoles = 1 << 20
	// The search for holes gives up after maxMisses files without any. Files of at least largeFile bytes do not count, because
	// starting restic takes little time compared with writing them.
	maxMisses = 100
	largeFile = 16 << 20
	// maxListingLine bounds a line of restic ls, in bytes.
	maxListingLine = 1 << 20
)

var zeroBlock [blockSize]byte

// listedFile is a line of restic ls.
type listedFile struct {
	Type     string    `json:"type"`
	Path     string    `json:"path"`
	Size     int64     `json:"size"`
	Inode    uint64    `json:"inode"`
	Modified time.Time `json:"mtime"`
}

func inWholeBlocks(size int64) int64 { return (size + blockSize - 1) / blockSize * blockSize }

// writeSparseFiles writes the snapshot's largest files to dir, until it has found the holes that the volume had.
func (s snapshot) writeSparseFiles(ctx context.Context, dir string) error {
	report := s.out.step("restoring", s.job.Bytes)
	files, sizeWithoutHoles, err := s.listLargeFiles(ctx)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	missingHoles := sizeWithoutHoles - s.job.Bytes
	misses := 0
	var done int64
	for _, file := range files {
		if missingHoles <= negligibleHoles || misses >= maxMisses {
			break
		}
		used, err := s.writeSparseFile(ctx, root, file, func(written int64) { report(done + written) })
		if err != nil {
			return err
		}
		done += used
		holes := max(0, inWholeBlocks(file.Size)-used)
		missingHoles -= holes
		if holes == 0 && file.Size < largeFile {
			misses++
		}
	}
	return nil
}

// listLargeFiles returns the files that may be sparse, the largest first, and the space that the snapshot would take without holes.
// Of several hard links, it returns the first, which is the one that restic writes.
func (s snapshot) listLargeFiles(ctx context.Context) (files []listedFile, total int64, err error) {
	listing, toListing := io.Pipe()
	listed := make(chan error, 1)
	go func() {
		_, err := s.service.runRestic(ctx, s.job.Repository, restic.Command{Args: []string{"ls", s.job.Snapshot, "--no-lock"}, Stdout: toListing})
		_ = toListing.Close() // closing a pipe cannot fail
		listed <- err
	}()
	seen := map[uint64]bool{}
	lines := bufio.NewScanner(listing)
	lines.Buffer(nil, maxListingLine)
	for lines.Scan() {
		var file listedFile
		if json.Unmarshal(lines.Bytes(), &file) != nil || seen[file.Inode] {
			continue
		}
		if file.Type == "dir" {
			total += blockSize
		}
		if file.Type != "file" {
			continue
		}
		total += inWholeBlocks(file.Size)
		// JSON cannot carry a name that is not UTF-8.
		if file.Size >= minSparseFile && !strings.ContainsRune(file.Path, utf8.RuneError) && len(file.Path) < syscall.PathMax {
			seen[file.Inode] = file.Inode != 0
			files = append(files, file)
		}
	}
	_, _ = io.Copy(io.Discard, listing) // the files after a line that is too long are left to restic
	slices.SortStableFunc(files, func(a, b listedFile) int { return cmp.Compare(b.Size, a.Size) })
	return files, total, <-listed
}

// writeSparseFile returns the disk space that the file takes. It keeps a file that an earlier attempt has finished, which it
// recognizes by its modification time.
func (s snapshot) writeSparseFile(ctx context.Context, root *os.Root, file listedFile, report func(int64)) (used int64, err error) {
	name := strings.TrimPrefix(file.Path, "/")
	info, err := root.Lstat(name)
	if err == nil && info.Mode().IsRegular() && info.Size() == file.Size && info.ModTime().Equal(file.Modified) {
		return info.Sys().(*syscall.Stat_t).Blocks * 512, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		err = root.RemoveAll(name)
		if err != nil {
			return file.Size, nil // an attempt with another snapshot has left something in the way, which restic deletes
		}
	}
	if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return file.Size, nil // as above, or restic reports the error too
	}
	target, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	// With its size set first, XFS does not allocate ahead of the writes, which would fill the holes.
	if err := target.Truncate(file.Size); err != nil {
		return 0, err
	}
	sparse := &sparseWriter{to: target}
	counted := &countingWriter{to: sparse, report: func(int64) { report(sparse.written) }}
	_, err = s.service.runRestic(ctx, s.job.Repository, restic.Command{Args: []string{"dump", s.job.Snapshot, file.Path, "--no-lock"}, Stdout: counted})
	if counted.err != nil {
		return 0, counted.err
	}
	if err != nil {
		return 0, err
	}
	info, err = target.Stat()
	if err != nil {
		return 0, err
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512, root.Chtimes(name, file.Modified, file.Modified)
}

// sparseWriter fills a new file from its start, and skips whatever is zero within a block.
type sparseWriter struct {
	to              io.WriterAt
	offset, written int64
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	// p[start:end] is data that has not been written yet.
	start := 0
	for end := 0; end < len(p); {
		length := min(len(p)-end, blockSize-int((w.offset+int64(end))%blockSize))
		if bytes.Equal(p[end:end+length], zeroBlock[:length]) {
			if err := w.writeAt(p[start:end], start); err != nil {
				return start, err
			}
			start = end + length
		}
		end += length
	}
	if err := w.writeAt(p[start:], start); err != nil {
		return start, err
	}
	w.offset += int64(len(p))
	return len(p), nil
}

func (w *sparseWriter) writeAt(data []byte, distance int) error {
	n, err := w.to.WriteAt(data, w.offset+int64(distance))
	w.written += int64(n)
	return err
}
