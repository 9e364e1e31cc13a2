package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// changedPages is the size of the small change before each incremental backup.
	changedPages = 8
	// settleTime is the age from which Holt trusts a file's timestamps. Most files of a real volume are older.
	settleTime = 1100 * time.Millisecond
)

// sample is one backup.
type sample struct {
	took time.Duration
	// stored is the growth of the repository, in bytes.
	stored int64
	// pause is zero for plain restic.
	pause time.Duration
}

func (t *trial) row(name string) string { return t.label + ": " + name }

func (t *trial) largeFiles(ctx context.Context) error {
	if err := createLargeFiles(t.volume, t.size); err != nil {
		return err
	}
	if _, err := t.firstBackups(ctx); err != nil {
		return err
	}
	if err := t.incrementalBackups(ctx); err != nil {
		return err
	}
	if err := t.restores(ctx); err != nil {
		return err
	}
	if err := t.addMemory(ctx); err != nil {
		return err
	}
	return t.pausesWithWriter(ctx)
}

func (t *trial) smallFiles(ctx context.Context) error {
	if err := createSmallFiles(ctx, t.volume, t.files); err != nil {
		return err
	}
	pause, err := t.firstBackups(ctx)
	if err != nil {
		return err
	}
	t.table.AddReading(t.row("pause"), holt, figures.Seconds, pause.Seconds())
	return t.addMemory(ctx)
}

// backUp first syncs the disks, so that no side pays for what was written before.
func (t *trial) backUp(ctx context.Context, column int) (s sample, err error) {
	syscall.Sync()
	before, err := t.storedBytes(column)
	if err != nil {
		return s, err
	}
	begun := time.Now()
	if column == plain {
		err = t.plainBackup(ctx)
	} else {
		backup, backupErr := t.holtBackup(ctx)
		s.pause = backup.Pause.Duration
		err = backupErr
	}
	s.took = time.Since(begun)
	if err != nil {
		return s, err
	}
	after, err := t.storedBytes(column)
	s.stored = after - before
	return s, err
}

// firstBackups returns Holt's pause. Plain restic goes first, because Holt backs up the cluster's state soon after a first backup.
func (t *trial) firstBackups(ctx context.Context) (pause time.Duration, err error) {
	for _, column := range []int{plain, holt} {
		s, err := t.backUp(ctx, column)
		if err != nil {
			return 0, err
		}
		t.table.AddReading(t.row("first backup"), column, figures.Seconds, s.took.Seconds())
		t.table.AddReading(t.row("stored by the first backup"), column, figures.Bytes, float64(s.stored))
		pause = s.pause
	}
	return pause, nil
}

func (t *trial) incrementalBackups(ctx context.Context) error {
	for round := range t.Rounds {
		if err := overwritePages(largeFile(t.volume, round%largeFiles), changedPages); err != nil {
			return err
		}
		harness.Sleep(ctx, settleTime)
		for turn := range t.table.Columns {
			column := (round + turn) % len(t.table.Columns)
			s, err := t.backUp(ctx, column)
			if err != nil {
				return err
			}
			t.table.AddTimes(t.row("incremental backup"), column, s.took)
			t.table.Add(t.row("stored by an incremental backup"), column, figures.Bytes, float64(s.stored))
		}
	}
	return nil
}

// restores adds two rows, because Holt syncs the restored files and plain restic does not.
func (t *trial) restores(ctx context.Context) error {
	for column := range t.table.Columns {
		syscall.Sync()
		begun := time.Now()
		var err error
		if column == plain {
			err = t.plainRestic(ctx, "restore", "latest", "--verify", "--target", filepath.Join(t.scratch, "restored"))
		} else {
			err = t.holtRestore(ctx)
		}
		if err != nil {
			return err
		}
		t.table.AddReading(t.row("restore"), column, figures.Seconds, time.Since(begun).Seconds())
		syscall.Sync()
		t.table.AddReading(t.row("restore and sync"), column, figures.Seconds, time.Since(begun).Seconds())
	}
	return nil
}

// addMemory adds the peaks since the processes have started.
func (t *trial) addMemory(ctx context.Context) error {
	if t.resticPeak[holt] == 0 {
		return errors.New("no restic was seen in the cluster")
	}
	for column, peak := range t.resticPeak {
		t.table.AddReading(t.row("peak memory of restic"), column, figures.Bytes, float64(peak))
	}
	hosts, err := t.cluster.Local.Hosts(ctx)
	if err != nil {
		return err
	}
	for _, host := range hosts {
		peak, err := figures.Peak(host.PID)
		if err != nil {
			return err
		}
		t.table.AddReading(t.row("peak memory of the "+host.Role), holt, figures.Bytes, float64(peak))
	}
	return nil
}

// pausesWithWriter does not sync in between, because flushing the writer's pages is part of a pause.
func (t *trial) pausesWithWriter(ctx context.Context) error {
	if err := t.startWriter(ctx); err != nil {
		return err
	}
	for range t.Rounds {
		backup, err := t.holtBackup(ctx)
		if err != nil {
			return err
		}
		t.table.AddTimes(t.row("pause while all files are changing"), holt, backup.Pause.Duration)
	}
	var writer corev1.Pod
	if err := t.cluster.API.Get(ctx, harness.PodsKind, namespace, "writer", &writer); err != nil {
		return err
	}
	if !harness.Ready(&writer) {
		return fmt.Errorf("the writer has stopped: %v", harness.Describe([]corev1.Pod{writer}))
	}
	return nil
}
