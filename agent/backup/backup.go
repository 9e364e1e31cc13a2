package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/volume/shadow"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// maxUpdates bounds the passes over a volume before the pause.
	maxUpdates = 3
	// smallChange is the number of bytes below which another pass would hardly shorten the pause.
	smallChange = 32 << 20
)

// capture is one volume on its way into a shadow copy.
type capture struct {
	source volumebackup.Source
	copy   *shadow.Copy
	path   string
	result shadow.Result
}

// backUp saves the output of the pods' commands first. Files that a database refers to are then at least as new as its dump.
func (s *Service) backUp(ctx context.Context, job volumebackup.BackupJob, out *reporter) (volumebackup.Result, error) {
	dumps, files, err := s.planDumps(ctx, job.Sources)
	if err != nil {
		return volumebackup.Result{}, err
	}
	if _, _, err := s.planPause(ctx, files, job.MaxPause); err != nil {
		return volumebackup.Result{}, err
	}
	ctx, release, err := s.shadows.use(ctx, job.Sources)
	if err != nil {
		return volumebackup.Result{}, err
	}
	defer release()

	result, err := s.save(ctx, dumps, files, job.MaxPause, out)
	wasStopped := err != nil && errors.Is(context.Cause(ctx), errNoRoom)
	if wasStopped || errors.Is(err, errNoRoom) || datadir.IsFull(err) {
		for _, source := range files {
			s.shadows.discard(source.Volume.Name)
		}
		err = s.shadows.noRoomError()
	}
	return result, err
}

// save does the work of a job whose directories are reserved.
func (s *Service) save(ctx context.Context, dumps []dump, files []volumebackup.Source, defaultLimit time.Duration,
	out *reporter) (result volumebackup.Result, err error) {
	for _, d := range dumps {
		saved, err := s.saveDump(ctx, d, out)
		if err != nil {
			return volumebackup.Result{}, err
		}
		result.Saved = append(result.Saved, saved...)
	}
	if len(files) == 0 {
		return result, nil // the leader dates the backup from the start of the job, as a database does its dump
	}
	var captures []*capture
	for _, source := range files {
		captures = append(captures, &capture{source: source, copy: s.shadows.copyOf(source.Volume.Name)})
	}
	result.Pause, err = s.captureAll(ctx, captures, defaultLimit, out)
	if err != nil {
		return volumebackup.Result{}, s.explainCapture(err)
	}
	out.markCaptured()
	for _, c := range captures {
		s.shadows.noteResult(c.source.Volume.Name, c.result)
	}
	for _, c := range captures {
		saved, err := s.upload(ctx, c, out)
		if err != nil {
			return volumebackup.Result{}, err
		}
		result.Saved = append(result.Saved, saved)
	}
	return result, nil
}

// planPause returns the pods that can write to the sources, and the shortest limit that one of them has for a pause.
func (s *Service) planPause(ctx context.Context, sources []volumebackup.Source, defaultLimit time.Duration) ([]*corev1.Pod, time.Duration, error) {
	writers := s.writersOf(sources)
	limit := volumebackup.PauseLimit
	for _, pod := range writers {
		own, err := pauseLimitOf(pod, defaultLimit)
		if err != nil {
			return nil, 0, err
		}
		limit = min(limit, own)
	}
	err := s.Pods.CheckPause(ctx, writers)
	if errors.Is(err, pods.ErrCannotPause) {
		err = failf(volumebackup.CauseUnprotected, "%v", err)
	}
	return writers, limit, err
}

func (s *Service) writersOf(sources []volumebackup.Source) (writers []*corev1.Pod) {
	for _, source := range sources {
		for _, pod := range s.Pods.Writers(source.Volume.Namespace, source.Volume.Claim) {
			if !slices.ContainsFunc(writers, func(other *corev1.Pod) bool { return other.UID == pod.UID }) {
				writers = append(writers, pod)
			}
		}
	}
	return writers
}

func pauseLimitOf(pod *corev1.Pod, defaultLimit time.Duration) (time.Duration, error) {
	text, isSet := pod.Annotations[volumebackup.MaxPauseAnnotation]
	if !isSet {
		return defaultLimit, nil
	}
	limit, err := time.ParseDuration(text)
	if err != nil || limit <= 0 || limit > volumebackup.PauseLimit {
		return 0, failf(volumebackup.CauseUnprotected, "pod %s has the annotation %s=%.20q; use a duration of up to %.0fs, such as 20s",
			pod.Name, volumebackup.MaxPauseAnnotation, text, volumebackup.PauseLimit.Seconds())
	}
	return limit, nil
}

// captureAll makes each shadow copy equal to its volume as of one instant, and returns how long the pods were paused.
func (s *Service) captureAll(ctx context.Context, captures []*capture, defaultLimit time.Duration, out *reporter) (pause time.Duration, err error) {
	// Each volume's context is derived from the previous one, so the last is canceled if any volume is taken back.
	for _, c := range captures {
		var release func() error
		c.path, ctx, release, err = s.Volumes.Borrow(ctx, c.source.Volume)
		if err != nil {
			return 0, fmt.Errorf("PVC %s: %w", c.source.Volume.Claim, err)
		}
		defer func() {
			releaseErr := release()
			if err == nil {
				err = releaseErr
			}
		}()
	}
	err = s.updateAll(ctx, captures, out)
	if err == nil {
		out.step("pausing", 0)
		pause, err = s.finishAll(ctx, captures, defaultLimit)
	}
	if err != nil && ctx.Err() != nil {
		return 0, fmt.Errorf("the backup was interrupted: %w", context.Cause(ctx))
	}
	return pause, err
}

// updateAll copies the volumes while their pods are running. Each pass has less to do, unless the pods write as fast as it copies.
func (s *Service) updateAll(ctx context.Context, captures []*capture, out *reporter) error {
	var previous int64
	for pass := range maxUpdates {
		var changed int64
		for _, c := range captures {
			c.copy.Progress = out.step("copying", 0)
			result, err := c.copy.Update(ctx, c.path)
			if err != nil {
				return fmt.Errorf("copy PVC %s: %w", c.source.Volume.Claim, err)
			}
			changed += result.Changed
		}
		hasConverged := pass > 0 && changed > previous/2
		if changed < smallChange || hasConverged {
			break
		}
		previous = changed
	}
	return nil
}

// finishAll holds the volumes before it looks for their pods. Otherwise a pod could mount one in between, and never be paused.
func (s *Service) finishAll(ctx context.Context, captures []*capture, defaultLimit time.Duration) (time.Duration, error) {
	var sources []volumebackup.Source
	for _, c := range captures {
		release, err := s.Volumes.Hold(c.source.Volume.Name, "a backup")
		if err != nil {
			return 0, err
		}
		defer release()
		sources = append(sources, c.source)
	}
	writers, limit, err := s.planPause(ctx, sources, defaultLimit)
	if err != nil {
		return 0, err
	}
	pause, err := s.Pods.WhilePaused(ctx, writers, limit, func(ctx context.Context) error {
		all, ctx := errgroup.WithContext(ctx)
		for _, c := range captures {
			all.Go(func() (err error) {
				c.result, err = c.copy.Finish(ctx, c.path)
				if err != nil {
					return fmt.Errorf("copy PVC %s: %w", c.source.Volume.Claim, err)
				}
				return nil
			})
		}
		return all.Wait()
	})
	if errors.Is(err, pods.ErrPauseTooLong) {
		return 0, failf(volumebackup.CauseCostly, "pod %s has too many files, or changes too much data, to be captured in a pause of %s, so it has "+
			"continued without a backup; allow it a longer pause with the annotation %s, or save a dump with %s",
			writers[0].Name, limit, volumebackup.MaxPauseAnnotation, volumebackup.CommandAnnotation)
	}
	return pause, err
}

// explainCapture adds the next step to an error of captureAll.
func (s *Service) explainCapture(err error) error {
	switch {
	case errors.Is(err, shadow.ErrChanged):
		return failf(volumebackup.CauseCostly, "%v, although the pods were paused; check whether something else on node %s writes to the volume, "+
			"for example through a hostPath", err, s.Node)
	case errors.Is(err, sized.ErrNoData), errors.Is(err, transfer.ErrNoData):
		return failf(volumebackup.CauseUnprotected, "%v; mount it in a container, or annotate it with %s=false", err, volumebackup.IncludeAnnotation)
	}
	return err
}

// upload backs up a finished shadow copy.
func (s *Service) upload(ctx context.Context, c *capture, out *reporter) (volumebackup.Saved, error) {
	name := c.source.Volume.Name
	command := s.backupCommand(c.source, shadow.DataName)
	command.Dir = c.copy.Dir
	command.Progress = out.step("uploading", c.result.Bytes)
	summary, err := s.runRestic(ctx, c.source.Repository, command)
	return volumebackup.Saved{Volume: name, StoredWith: name, Snapshot: summary.Snapshot, Files: c.result.Files, Bytes: c.result.Bytes}, err
}
