package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

const (
	// RestoresDir is the name of the directory with the state of restores into new claims. There is one beside the local
	// volumes, and one inside each disk image that is being restored.
	RestoresDir = ".restores"
	// restoredFile identifies the restore that has written a volume, and extractedDir is what restic fills.
	restoredFile = "restored"
	extractedDir = "extracted"
	// roomCheckInterval is how often a restore checks that the disk still has room.
	roomCheckInterval = 100 * time.Millisecond
	// nearlyFull is the free space of a disk image, in bytes, below which a failure is blamed on its size.
	nearlyFull = 16 << 20
)

// Snapshot is the content of a backup.
type Snapshot interface {
	// Extract makes dir/data equal to the backup of a file system, and verifies it. dir may hold an earlier attempt.
	Extract(ctx context.Context, dir string) error
	// WriteImage writes the backup of a Block volume.
	WriteImage(ctx context.Context, to io.Writer) error
}

// Restore fills a volume from a backup. A file system is unchanged if it fails.
func (s *Service) Restore(ctx context.Context, job volumebackup.RestoreJob, from Snapshot) (err error) {
	v := subject{job.Volume.Kind, job.Volume.Name}
	release, err := s.Hold(v.name, "a restore")
	if err != nil {
		return err
	}
	defer release()
	defer func() {
		if s.hasBegun(v) {
			s.settleWithRetries(ctx, v)
		}
	}()
	isIncomplete := func(claim *corev1.PersistentVolumeClaim) bool {
		return claim.Annotations[transfer.IncompleteAnnotation] != ""
	}
	if err := s.checkUnused(ctx, v.name, isIncomplete); err != nil {
		return err
	}
	c, err := s.openUnused(ctx, v, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.releaseAfterWriting()) }()

	r := restore{Service: s, job: job, from: from, subject: v, content: c}
	switch {
	case c.block && job.InPlace:
		return errors.New("a Block volume cannot be restored in place")
	case c.block:
		return r.fillDevice(ctx)
	case job.InPlace:
		return s.whileStaging(v, c, func() error { return r.replace(ctx) })
	}
	return r.fillEmpty(ctx)
}

// restore is one attempt to restore an open volume.
type restore struct {
	*Service
	job     volumebackup.RestoreJob
	from    Snapshot
	subject subject
	content content
}

// replace restores in place. The old data leaves only in the step that puts the new data in its place.
func (r restore) replace(ctx context.Context) error {
	staging := r.content.staging
	if err := dirtree.RemoveAll(staging); err != nil {
		return err
	}
	defer dirtree.RemoveAll(staging) // if this fails, settle removes it later
	next, err := r.extract(ctx, staging)
	if err != nil {
		return err
	}
	if err := r.content.replace(ctx, next); err != nil {
		return err
	}
	failpoint.Here(failpoint.RestoreSwapped)
	return nil
}

// fillEmpty restores into a new volume, and continues an earlier attempt.
func (r restore) fillEmpty(ctx context.Context) error {
	stateDir := r.restoreDir(r.subject)
	if r.subject.kind == transfer.Image {
		stateDir = restoreDirBeside(r.content.path)
	}
	marker := filepath.Join(stateDir, restoredFile)
	if r.isMarked(marker, r.content.path) {
		return datadir.Sync(filepath.Dir(r.content.path)) // the agent may have been killed right after the swap
	}
	if err := r.checkEmpty(ctx); err != nil {
		return err
	}
	// For a disk image, this directory only reminds settleRestores to look inside.
	if err := r.makeRestoreDir(); err != nil {
		return err
	}
	next, err := r.extract(ctx, stateDir)
	if err != nil {
		return err
	}
	if err := r.mark(marker, next); err != nil {
		return err
	}
	failpoint.Here(failpoint.RestoreMarked)
	if err := r.content.swapIn(next, unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	failpoint.Here(failpoint.RestoreSwapped)
	return nil
}

// fillDevice marks the volume before it writes, so that the next attempt may overwrite what this one leaves.
func (r restore) fillDevice(ctx context.Context) error {
	marker := filepath.Join(r.restoreDir(r.subject), restoredFile)
	if !r.isMarked(marker, r.restoreDir(r.subject)) {
		if err := r.checkEmpty(ctx); err != nil {
			return err
		}
		if err := r.makeRestoreDir(); err != nil {
			return err
		}
		if err := r.mark(marker, r.restoreDir(r.subject)); err != nil {
			return err
		}
	}
	device, err := os.OpenFile(r.content.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = r.from.WriteImage(ctx, device)
	if datadir.IsFull(err) {
		err = r.tooSmallError()
	}
	if err == nil {
		err = device.Sync()
	}
	return errors.Join(err, device.Close())
}

func (r restore) checkEmpty(ctx context.Context) error {
	empty, err := r.content.empty(ctx)
	if err != nil || empty {
		return err
	}
	claim := r.job.Volume
	if r.content.block { // the data may be from an attempt on another node, and a Block volume cannot be restored in place
		return fmt.Errorf("the volume already contains data, so nothing was restored; if you do not need that data, "+
			"run kubectl delete pvc %s -n %s, and restore again", claim.Claim, claim.Namespace)
	}
	return fmt.Errorf("the volume already contains other data, so nothing was restored. To use that data, run: kubectl annotate pvc %s -n %s %s- %s-; "+
		"to replace it, run: holt volume restore %[1]s -n %[2]s --in-place",
		claim.Claim, claim.Namespace, volumebackup.RestoreAnnotation, transfer.IncompleteAnnotation)
}

// markOf returns text that identifies the snapshot and a directory, which keeps its inode when it is renamed.
func (r restore) markOf(dir string) (string, error) {
	inode, err := inodeOf(dir)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s %d\n", r.job.Snapshot, inode), nil
}

func (r restore) mark(marker, dir string) error {
	text, err := r.markOf(dir)
	if err != nil {
		return err
	}
	return datadir.WriteFile(marker, []byte(text))
}

// isMarked is false after any error, so the volume must then be empty.
func (r restore) isMarked(marker, dir string) bool {
	stored, readErr := os.ReadFile(marker)
	text, err := r.markOf(dir)
	return readErr == nil && err == nil && string(stored) == text
}

// forgetRestore durably removes the marker beside the local volumes, if there is one. Otherwise a request that comes back before
// settleRestores has run would overwrite what a pod has written to a Block volume.
func (s *Service) forgetRestore(v subject) error {
	err := os.Remove(filepath.Join(s.restoreDir(v), restoredFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return datadir.Sync(s.restoreDir(v))
}

func (s *Service) restoreDir(v subject) string {
	return filepath.Join(s.Dir, RestoresDir, string(v.kind)+"."+v.name)
}

func restoreDirBeside(dir string) string { return filepath.Join(filepath.Dir(dir), RestoresDir) }

func (r restore) makeRestoreDir() error {
	if err := os.MkdirAll(r.Dir, 0o711); err != nil {
		return err
	}
	return os.MkdirAll(r.restoreDir(r.subject), 0o700)
}

// extract puts the backup's files below staging, syncs them, and returns their directory.
func (r restore) extract(ctx context.Context, staging string) (string, error) {
	target := filepath.Join(staging, extractedDir)
	if err := os.MkdirAll(target, 0o700); err != nil {
		return "", err
	}
	needed := r.job.Bytes - volume.DiskUsage(ctx, target)
	extract := r.extractIntoImage
	if r.subject.kind == transfer.Directory {
		extract = r.extractOntoDisk
	}
	if err := extract(ctx, target, needed); err != nil {
		return "", err
	}
	next := filepath.Join(target, volumebackup.DataName)
	dir, err := os.OpenFile(next, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return "", fmt.Errorf("the backup does not hold the files of a volume: %w", err)
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return "", fmt.Errorf("sync %s: %w", next, err)
	}
	failpoint.Here(failpoint.RestoreExtracted)
	// The sync can take long, and somebody who has interrupted the restore meanwhile expects to keep the old data.
	return next, context.Cause(ctx)
}

// extractOntoDisk gives up before the data takes the headroom of the node's disk.
func (r restore) extractOntoDisk(ctx context.Context, target string, needed int64) error {
	problem := fmt.Sprintf("the restored data needs %d MiB", mebibytes(r.job.Bytes))
	if r.job.InPlace {
		problem += " beside the old data"
	}
	if room, err := r.takeRoom(ctx, needed); err != nil {
		return err
	} else if room < needed {
		return r.noRoomError(problem, room)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	var guard sync.WaitGroup
	defer guard.Wait()
	defer cancel(nil)
	guard.Go(func() {
		for sleep.For(ctx, roomCheckInterval) {
			if room, err := r.takeRoom(ctx, 0); err == nil && room < 0 {
				cancel(errNoRoom)
			}
		}
	})
	err := r.from.Extract(ctx, target)
	if err == nil {
		return nil
	}
	// restic allocates each file at once, so it can fill the disk and fail before the guard has noticed.
	room, _, roomErr := datadir.Room(r.Dir, r.Headroom)
	isFull := roomErr == nil && room < 0
	if !isFull && !errors.Is(context.Cause(ctx), errNoRoom) {
		return err
	}
	// What has been extracted would keep the disk at its threshold.
	if err := dirtree.RemoveAll(target); err != nil {
		return err
	}
	room, _, err = datadir.Room(r.Dir, r.Headroom)
	if err != nil {
		return err
	}
	return r.noRoomError(problem, room)
}

// extractIntoImage checks the size in advance only if there is old data. A new volume of the old size has exactly enough room
// for a full one, and any estimate might say otherwise.
func (r restore) extractIntoImage(ctx context.Context, target string, needed int64) error {
	free, _, err := datadir.Space(target)
	if err != nil {
		return err
	}
	if r.job.InPlace && int64(free) < needed {
		return fmt.Errorf("the old data and the restored data must both fit into the volume, but it has %d MiB free and the backup needs %d MiB; "+
			"expand the PVC, or restore into a new one without --in-place", free>>20, mebibytes(needed))
	}
	err = r.from.Extract(ctx, target)
	if free, _, spaceErr := datadir.Space(target); err != nil && spaceErr == nil && free < nearlyFull && ctx.Err() == nil {
		return fmt.Errorf("%w (%v)", r.tooSmallError(), err)
	}
	return err
}

func (r restore) tooSmallError() error {
	return fmt.Errorf("the volume is too small for the backup; expand PVC %s", r.job.Volume.Claim)
}

// settleRestores removes what is left of the restores whose volumes are complete or gone.
func (s *Service) settleRestores(ctx context.Context) error {
	entries, errs := os.ReadDir(filepath.Join(s.Dir, RestoresDir))
	if errors.Is(errs, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		kind, name, _ := strings.Cut(e.Name(), ".")
		if err := s.settleRestore(ctx, subject{transfer.Kind(kind), name}); err != nil {
			errs = errors.Join(errs, fmt.Errorf("volume %s: %w", name, err))
		}
	}
	return errs
}

func (s *Service) settleRestore(ctx context.Context, v subject) error {
	isHere, incomplete, err := s.restoreState(ctx, v)
	if err != nil || isHere && incomplete {
		return err
	}
	// Without the hold, a restore that begins now could lose files between its verification and its swap.
	release, err := s.Hold(v.name, "a cleanup")
	if err != nil {
		return nil // the next pass tries again
	}
	defer release()
	if isHere && v.kind == transfer.Image {
		if err := s.removeRestoreDirInImage(ctx, v.name); err != nil {
			return err
		}
	}
	return dirtree.RemoveAll(s.restoreDir(v))
}

// restoreState reports whether this node can open the volume, and whether the volume is still waiting for its data.
func (s *Service) restoreState(ctx context.Context, v subject) (isHere, incomplete bool, err error) {
	if v.kind == transfer.Image {
		record, getErr := s.record(ctx, v.name)
		isHere = record.Spec.OpeningNode() == s.Node && record.DeletionTimestamp == nil
		incomplete = volumedata.LabelOfRecord(record).Incomplete
		err = getErr
	} else {
		pv, getErr := s.volume(ctx, v.name)
		isHere = localvolume.NodeOf(pv) == s.Node
		incomplete = pv.Annotations[transfer.IncompleteAnnotation] != ""
		err = getErr
	}
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return false, false, nil
	}
	return isHere, incomplete, err
}

// removeRestoreDirInImage borrows the volume, because its pod may be running by now.
func (s *Service) removeRestoreDirInImage(ctx context.Context, name string) error {
	path, _, release, err := s.BorrowImage(ctx, name)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err == nil && info.IsDir() { // a Block volume has no such directory
		err = dirtree.RemoveAll(restoreDirBeside(path))
	}
	return errors.Join(err, release())
}
