package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/imagefile"
)

var archiveSuffixes = []string{".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst"}

// imported is what imports.json remembers of an archive.
type imported struct {
	Size    int64    `json:"size"`
	ModTime int64    `json:"modTime"` // nanoseconds since 1970
	Images  []string `json:"images"`  // IDs
}

// ImportDir imports the archives in dir (.tar, .tar.gz, .tgz, .tar.zst, .tzst) in name order, and ignores
// subdirectories. It skips an archive whose size and modification time are unchanged, as long as its images still exist. A
// bad archive does not stop the others, and the error lists every bad one.
func (s *Store) ImportDir(ctx context.Context, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("import images: %w", err)
	}
	s.importing.Lock()
	defer s.importing.Unlock()
	// If the list cannot be read, known is empty, and all archives are imported again.
	known := s.readImports()
	changed := false
	var errs []error
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if strings.HasPrefix(e.Name(), ".") || !hasArchiveSuffix(e.Name()) || e.IsDir() {
			continue
		}
		if err := ctx.Err(); err != nil {
			errs = append(errs, err)
			break
		}
		updated, err := s.importUnlessKnown(ctx, path, known)
		changed = changed || updated
		errs = append(errs, err)
	}
	if changed {
		errs = append(errs, s.dir.writeJSON(s.dir.imports(), known))
	}
	return errors.Join(errs...)
}

func hasArchiveSuffix(name string) bool {
	return slices.ContainsFunc(archiveSuffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// readImports reads imports.json. If the file is missing or damaged, every archive is imported again, which is harmless.
// The caller must hold s.importing.
func (s *Store) readImports() map[string]imported {
	known := map[string]imported{}
	data, err := os.ReadFile(s.dir.imports())
	if err == nil {
		err = json.Unmarshal(data, &known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot read the list of imported archives; importing all of them again", "error", err)
		return map[string]imported{}
	}
	return known
}

// importUnlessKnown imports an archive unless known shows that it is unchanged. It reports whether it updated known.
func (s *Store) importUnlessKnown(ctx context.Context, path string, known map[string]imported) (bool, error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, fmt.Errorf("import %s: %w", path, err)
	}
	current := imported{Size: info.Size(), ModTime: info.ModTime().UnixNano()}
	if old, ok := known[path]; ok && old.Size == current.Size && old.ModTime == current.ModTime && s.catalog.hasAll(old.Images) {
		return false, nil
	}
	images, err := s.importArchive(ctx, path)
	if err != nil {
		return false, err
	}
	for _, img := range images {
		current.Images = append(current.Images, img.ID)
	}
	known[path] = current
	return true, nil
}

// ImportFile imports the images in one archive, regardless of its file name. The archive is an OCI layout or the output of
// docker save, either uncompressed or compressed with gzip or zstd. On failure, ImportFile also returns the images that it
// has already imported.
//
// The archive may be the only other copy, and its owner may delete it next, so ImportFile waits until the images are on disk.
func (s *Store) ImportFile(ctx context.Context, path string) ([]Image, error) {
	s.importing.Lock()
	defer s.importing.Unlock()
	images, importErr := s.importArchive(ctx, path)
	if len(images) == 0 {
		return nil, importErr
	}
	if err := s.layers.unsynced.makeDurable(); err != nil {
		return nil, errors.Join(importErr, fmt.Errorf("import %s: write the images to disk: %w", path, err))
	}
	return images, importErr
}

// importArchive does not wait for the disk. The caller must hold s.importing. With an error, it also returns the images
// that were installed before the failure.
func (s *Store) importArchive(ctx context.Context, path string) ([]Image, error) {
	t, err := imagefile.OpenTar(ctx, path, s.dir.tmp(), s.opts.MaxUnpacked)
	if err != nil {
		return nil, fmt.Errorf("import %s: %w", path, err)
	}
	images, err := s.importTar(ctx, t)
	if err := errors.Join(err, t.Close()); err != nil {
		return images, fmt.Errorf("import %s: %w", path, err)
	}
	for _, img := range images {
		s.log.Info("image imported", "archive", path, "names", img.Names, "image", img.ID)
	}
	return images, nil
}

// importTar installs the archive's images. It stops at the first failure, and returns the images installed so far with the
// error.
func (s *Store) importTar(ctx context.Context, t *imagefile.Archive) ([]Image, error) {
	entries, docker, err := t.List()
	if err != nil {
		return nil, err
	}
	var plans []*plan
	if len(entries) > 0 {
		plans, err = planLayout(t, entries)
	} else {
		plans, err = planDocker(t, docker)
	}
	if err != nil {
		return nil, err
	}
	var images []Image
	for _, p := range plans {
		p.pinned = true
		img, err := s.install(ctx, p)
		if err != nil {
			return images, err
		}
		images = append(images, img)
	}
	return images, nil
}
