package volumes

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// ReadBackResult says how much a backup holds. Directories do not count as files.
type ReadBackResult struct{ Files, Bytes int64 }

// ReadBack reads all data of a volume's backup and discards it, which proves that a restore could read it too. It changes
// nothing in the location. progress gets the bytes that have been read so far.
func (s Store) ReadBack(ctx context.Context, volume catalog.Volume, ring encryption.Ring, progress func(done int64)) (ReadBackResult, error) {
	credentials, err := s.Credentials(ctx, volume.Repository, ring)
	if err != nil {
		return ReadBackResult{}, err
	}
	name := volumebackup.DataName
	if volume.Dump {
		name = volumebackup.DumpName
	}
	dump := func(out io.Writer) error {
		return s.Repository(volume.Repository).Dump(ctx, credentials, volume.Snapshot, name, out)
	}
	content := &discardedBytes{progress: progress}
	if volume.Dump || ptr.Deref(volume.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock {
		err := dump(content)
		return ReadBackResult{Files: 1, Bytes: content.count}, err
	}

	archive, toArchive := io.Pipe()
	dumped := make(chan error, 1)
	go func() {
		err := dump(toArchive)
		toArchive.CloseWithError(err)
		dumped <- err
	}()
	files, readErr := readArchivedFiles(archive, content)
	_, _ = io.Copy(io.Discard, archive) // let restic finish; its error is read below
	result := ReadBackResult{Files: files, Bytes: content.count}
	if err := <-dumped; err != nil {
		return result, err
	}
	if readErr != nil {
		return result, fmt.Errorf("read the archive from restic: %w", readErr)
	}
	return result, nil
}

// readArchivedFiles copies the content of all files in a tar archive to out, and counts the files.
func readArchivedFiles(archive io.Reader, out io.Writer) (files int64, err error) {
	entries := tar.NewReader(archive)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return files, err
		}
		if header.Typeflag != tar.TypeDir {
			files++
		}
		if _, err := io.Copy(out, entries); err != nil {
			return files, err
		}
	}
}

// discardedBytes counts what is written to it.
type discardedBytes struct {
	count    int64
	progress func(done int64)
}

func (d *discardedBytes) Write(p []byte) (int, error) {
	d.count += int64(len(p))
	d.progress(d.count)
	return len(p), nil
}

// CheckRepository proves that every backup which the catalog lists in a repository can be read. It changes nothing in the
// location, but may load the catalog again.
func (s Store) CheckRepository(ctx context.Context, name string, ring encryption.Ring) error {
	if err := s.checkListed(ctx, name, ring); !isDamage(err) {
		return err
	}
	// A leader may have pruned the repository meanwhile, which looks like damage to a reader without a lock.
	if err := s.Catalog.Load(ctx); err != nil {
		return err
	}
	return s.checkListed(ctx, name, ring)
}

func (s Store) checkListed(ctx context.Context, name string, ring encryption.Ring) error {
	var snapshots []string
	for _, entry := range s.Catalog.Contents().In(name) {
		snapshots = append(snapshots, entry.Volume.Snapshot)
	}
	if len(snapshots) == 0 {
		return nil
	}
	if err := s.Repository(name).CheckSnapshots(ctx, snapshots); err != nil {
		return err
	}
	credentials, err := s.Credentials(ctx, name, ring)
	if err != nil {
		return err
	}
	return s.Repository(name).Verify(ctx, credentials)
}
