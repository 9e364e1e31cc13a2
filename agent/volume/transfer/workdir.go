package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// moveFile in a work directory has the move that a local volume's directory takes part in. It exists only while the
// directory is unchanged since that move began, so it proves that the other node has the same data.
const moveFile = "move.json"

func (s *Service) workDir(v subject) string {
	return filepath.Join(s.Dir, WorkDir, string(v.kind)+"."+v.name)
}

// begin creates the work directory, so that a restarted agent settles the transfer.
func (s *Service) begin(v subject) error {
	if err := os.MkdirAll(s.Dir, 0o711); err != nil {
		return err
	}
	if err := os.MkdirAll(s.workDir(v), 0o700); err != nil {
		return err
	}
	if err := datadir.Sync(filepath.Join(s.Dir, WorkDir)); err != nil {
		return err
	}
	return datadir.Sync(s.Dir)
}

// beginMove creates the work directory with a moveFile.
func (s *Service) beginMove(v subject, m localvolume.Move) error {
	s.unsaved.Delete(v)
	if err := s.begin(v); err != nil {
		return err
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(s.workDir(v), moveFile), data)
}

// beginSending prepares the source of a move. m is the zero Move for a disk image. If the disk is full, the move is kept in
// memory, because moving a volume is a way to free space. An agent that restarts in between keeps the data.
func (s *Service) beginSending(v subject, m localvolume.Move) error {
	var err error
	if v.kind == transfer.Image {
		err = s.begin(v)
	} else {
		err = s.beginMove(v, m)
	}
	if datadir.IsFull(err) {
		s.unsaved.Store(v, m)
		return nil
	}
	return err
}

// hasBegun reports whether a transfer has to be settled. A work directory that cannot be examined counts as existing.
func (s *Service) hasBegun(v subject) bool {
	_, unsaved := s.unsaved.Load(v)
	return unsaved || exists(s.workDir(v))
}

// begunMove returns the content of the moveFile, or the zero Move if there is no such file.
func (s *Service) begunMove(v subject) (localvolume.Move, error) {
	if m, ok := s.unsaved.Load(v); ok {
		return m.(localvolume.Move), nil
	}
	var m localvolume.Move
	path := filepath.Join(s.workDir(v), moveFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return localvolume.Move{}, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// forgetMove durably removes the moveFile, if there is one.
func (s *Service) forgetMove(v subject) error {
	s.unsaved.Delete(v)
	err := os.Remove(filepath.Join(s.workDir(v), moveFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return datadir.Sync(s.workDir(v))
}

// Leaving reports whether a local volume's directory is the source of a move that has not been settled yet.
func (s *Service) Leaving(name string) bool {
	m, _ := s.begunMove(subject{transfer.Directory, name}) // after an error, the directory is reported like any other
	return m.From == s.Node
}

// Unsettled reports whether any transfer still has its work directory.
func (s *Service) Unsettled() bool {
	entries, _ := os.ReadDir(filepath.Join(s.Dir, WorkDir)) // Settle reports the error
	return len(entries) > 0
}
