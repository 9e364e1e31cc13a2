package disk

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// spareFileSize is small, because another process may take the space of a deleted file before the server uses it.
	spareFileSize = 256 << 10
	// spareForStarts is kept in spare files on every file system. A starting server creates a few small files.
	spareForStarts = 4 * spareFileSize
)

// spareFiles is a directory of files whose only purpose is to be deleted when the disk is full. They are separate files,
// because a copy-on-write file system may not free the blocks of a file that is only truncated.
type spareFiles struct {
	dir      string
	released int64 // the bytes that makeRoom has released, and that no write has used yet
}

func spareFilesIn(dataDir string) spareFiles {
	return spareFiles{dir: filepath.Join(dataDir, "reserve")}
}

// MakeRoomToStart frees a little space if the disk that holds dataDir is full, so that a starting server can write its small
// files. It is a best effort: if it fails, those writes report the problem.
func MakeRoomToStart(dataDir string) {
	spare := spareFilesIn(dataDir)
	_ = spare.makeRoom(spareFileSize / 2)
}

func (s *spareFiles) list() ([]fs.DirEntry, error) {
	files, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return files, err
}

// removeIncomplete removes the files that a crash or a power cut has left too short.
func (s *spareFiles) removeIncomplete() error {
	files, err := s.list()
	if err != nil {
		return err
	}
	for _, file := range files {
		info, err := file.Info()
		if err == nil && info.Size() != spareFileSize {
			err = os.Remove(filepath.Join(s.dir, file.Name()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill adds files until they hold target bytes, but adds at most budget bytes. It returns what they hold, even if it fails.
func (s *spareFiles) fill(target, budget int64) (held int64, err error) {
	files, err := s.list()
	if err != nil {
		return 0, err
	}
	held = int64(len(files)) * spareFileSize
	for held < target && budget >= spareFileSize {
		if err := s.add(); err != nil {
			return held, err
		}
		held += spareFileSize
		budget -= spareFileSize
	}
	return held, nil
}

// add writes random bytes, because zeros take no space on a file system that compresses.
func (s *spareFiles) add() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	content := make([]byte, spareFileSize)
	_, _ = rand.Read(content) // crypto/rand never fails
	return datadir.Put(filepath.Join(s.dir, rand.Text()), content)
}

// makeRoom deletes files if the disk has no room for a write of needed bytes. It counts what it has released instead of
// measuring again, because some file systems take seconds to report freed space.
func (s *spareFiles) makeRoom(needed int64) error {
	free, _, err := datadir.Space(s.dir)
	if err != nil {
		return err
	}
	if int64(free) >= needed {
		s.released = 0
		return nil
	}
	if s.released < needed {
		err = s.release(needed)
	}
	s.released = max(s.released-needed, 0)
	return err
}

// release deletes files until s.released has reached needed, or no file is left.
func (s *spareFiles) release(needed int64) error {
	files, err := s.list()
	if err != nil {
		return err
	}
	for _, file := range files {
		if s.released >= needed {
			break
		}
		if err := os.Remove(filepath.Join(s.dir, file.Name())); err != nil {
			return err
		}
		s.released += spareFileSize
	}
	return datadir.Sync(s.dir) // a journaling file system reuses blocks only after the deletion is committed
}
