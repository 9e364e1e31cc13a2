package volume

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// The marks of a volume. They are extended attributes of its root, so a program that deletes all files does not remove them.
// Moves and exports keep them.
const (
	// seededMark means that the volume must never be filled again.
	seededMark = "seeded"
	// unownedMark means that only containers which cannot write have used the files, so they have no owner yet.
	unownedMark = "unowned"
)

// ErrNoSeed means that a volume is still empty, and the archive for it does not exist.
var ErrNoSeed = errors.New("the Secret with its files is missing")

// Owner is a user and a group, as a container sees them.
type Owner struct{ UID, GID int }

// Seed fills the volume in dir from the composepod.SeedFile in seedDir, unless it has done so before or the volume has other files.
// A copy that a crash has interrupted is finished by the next call, before any container sees it. The files belong to the first
// writer. writer is nil for a container that mounts the volume read-only. Calls for the same volume must not overlap.
func Seed(ctx context.Context, seedDir, dir string, writer *Owner) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Open(".")
	if err != nil {
		return err
	}
	defer top.Close()
	s := seeder{filler: filler{volume: root}, top: top}
	if err := s.fillOnce(ctx, seedDir); err != nil {
		return err
	}
	if writer == nil {
		return nil
	}
	return s.handOver(ctx, *writer)
}

type seeder struct {
	filler
	top *os.File // the volume's root
}

func (s seeder) fillOnce(ctx context.Context, seedDir string) error {
	if isSeeded, err := s.hasMark(seededMark); err != nil || isSeeded {
		return err
	}
	// If the volume has other files, such as imported ones, it only gets the mark.
	needed, err := needsFill(s.volume)
	if err != nil {
		return err
	}
	if needed {
		if err := s.unpack(ctx, seedDir); err != nil {
			return err
		}
	}
	return s.setMark(seededMark)
}

func (s seeder) unpack(ctx context.Context, seedDir string) error {
	packed, err := os.OpenInRoot(seedDir, composepod.SeedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNoSeed
	}
	if err != nil {
		return err
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		return fmt.Errorf("read %s: %w", composepod.SeedFile, err)
	}
	return s.withMarker(func() error {
		if err := s.extract(ctx, tar.NewReader(io.LimitReader(unpacked, composepod.MaxSeedSize))); err != nil {
			return err
		}
		return s.setMark(unownedMark)
	})
}

func (s seeder) extract(ctx context.Context, archive *tar.Reader) error {
	room := int64(composepod.MaxSeedSize) // a sparse file can be larger than its archive
	for ctx.Err() == nil {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", composepod.SeedFile, err)
		}
		room -= header.Size
		if room < 0 {
			return fmt.Errorf("%s has more than %d MiB of files: use holt volume import", composepod.SeedFile, composepod.MaxSeedSize>>20)
		}
		if err := s.extractEntry(header, archive); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// extractEntry creates a directory, a file or a symbolic link, which its owner may always write to. The volume's root keeps its
// mode, so that all users can create files there.
func (s seeder) extractEntry(header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	mode := fs.FileMode(header.Mode).Perm()
	switch {
	case name == "." || name == fillMarker:
		return nil
	case header.Typeflag == tar.TypeDir:
		if err := s.volume.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		return s.volume.Chmod(name, mode|0o700)
	case header.Typeflag == tar.TypeSymlink:
		return s.replace(name, func() error { return s.volume.Symlink(header.Linkname, name) })
	case header.Typeflag == tar.TypeReg:
		out, err := s.create(name)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, content)
		return errors.Join(err, out.Chmod(mode|0o600), out.Close())
	}
	return fmt.Errorf("%.200q is not a file, a directory or a symbolic link: remove it from the archive", name)
}

// handOver gives the files to their first writer.
func (s seeder) handOver(ctx context.Context, owner Owner) error {
	if isUnowned, err := s.hasMark(unownedMark); err != nil || !isUnowned {
		return err
	}
	err := fs.WalkDir(s.volume.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		return s.volume.Lchown(name, owner.UID, owner.GID)
	})
	if err != nil {
		return err
	}
	if err := unix.Syncfs(int(s.top.Fd())); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return s.removeMark(unownedMark)
}

func markAttribute(mark string) string { return "user.holt." + mark }

// markDir is a directory that stands for a mark on a file system without extended attributes, such as NFSv3.
func markDir(mark string) string { return ".holt-" + mark }

func (s seeder) hasMark(mark string) (bool, error) {
	_, err := unix.Fgetxattr(int(s.top.Fd()), markAttribute(mark), nil)
	if errors.Is(err, unix.ENOTSUP) {
		_, err = s.volume.Lstat(markDir(mark))
	}
	if errors.Is(err, unix.ENODATA) || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, os.NewSyscallError("read the volume's mark", err)
}

func (s seeder) setMark(mark string) error {
	err := unix.Fsetxattr(int(s.top.Fd()), markAttribute(mark), []byte("true"), 0)
	if errors.Is(err, unix.ENOTSUP) {
		err = s.volume.MkdirAll(markDir(mark), 0o700)
	}
	if err != nil {
		return fmt.Errorf("mark the volume: %w", err)
	}
	return s.top.Sync()
}

func (s seeder) removeMark(mark string) error {
	err := unix.Fremovexattr(int(s.top.Fd()), markAttribute(mark))
	if errors.Is(err, unix.ENOTSUP) {
		err = s.volume.Remove(markDir(mark))
	}
	if err != nil {
		return fmt.Errorf("remove the volume's mark: %w", err)
	}
	return s.top.Sync()
}
