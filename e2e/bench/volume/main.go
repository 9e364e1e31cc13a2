package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

// The columns of the table.
const (
	holt = iota
	plain
)

// bench is one run of the command.
type bench struct {
	figures.Run
	table    *figures.Table
	programs harness.Programs
	restic   string
	// size is that of the volume with large files, in bytes. files is the number of files in the volume with small ones.
	size  int64
	files int
}

func main() { harness.Main("volume", run) }

func run(ctx context.Context) (err error) {
	b := &bench{table: &figures.Table{Name: "volume-backups", Columns: []string{"Holt", "plain restic"}}}
	only := flag.String("only", "", "measure only this case: ext4, xfs or files")
	mebibytes := flag.Int64("size", 1024, "MiB in the volume with large files")
	flag.IntVar(&b.files, "files", 1_000_000, "number of files in the volume with small files")
	if err := b.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	if slices.Equal(flag.Args(), []string{writerArgument}) {
		return keepWriting(ctx, "/data")
	}
	isKnown := slices.Contains([]string{"", "ext4", "xfs", "files"}, *only)
	isUndo := slices.Equal(flag.Args(), []string{"undo"}) && *only == ""
	isBackups := slices.Equal(flag.Args(), []string{"backups"})
	if !isUndo && !isBackups || !isKnown || *mebibytes < largeFiles || b.files < 1 {
		return fmt.Errorf("usage: volume [-rounds N] [-quick] (undo | [-only ext4|xfs|files] [-size MIB] [-files N] backups); "+
			"the size is at least %d", largeFiles)
	}
	b.size = *mebibytes << 20
	if b.Quick {
		b.size = min(b.size, 32<<20)
		b.files = min(b.files, 2000)
	}
	if b.programs, err = harness.FindPrograms(); err != nil {
		return err
	}
	b.restic = filepath.Join(filepath.Dir(b.programs.Holt), "restic")
	if _, err := os.Stat(b.restic); err != nil {
		return fmt.Errorf("%w; build it with: make restic", err)
	}
	if isUndo {
		b.table.Name = "volume-undo"
		return b.Measure(ctx, b.table, b.undo)
	}
	return b.Measure(ctx, b.table, func(ctx context.Context) error {
		for _, c := range b.cases() {
			if *only != "" && *only != c.name {
				continue
			}
			if err := b.measure(ctx, c); err != nil {
				return fmt.Errorf("%s: %w", c.label, err)
			}
		}
		return nil
	})
}

// benchCase is one kind of volume on one kind of disk.
type benchCase struct {
	// name is for the flag -only, and label begins the names of the rows.
	name, label string
	// mkfs formats the agent's disk, which has diskSize bytes and is sparse.
	mkfs     []string
	diskSize int64
	measure  func(*trial, context.Context) error
}

func (b *bench) cases() []benchCase {
	// The disk holds the volume, its shadow copy and two restores, and must stay far from the eviction threshold.
	const spare = 2 << 30
	large := fmt.Sprintf("%d MiB on ", b.size>>20)
	return []benchCase{
		{"ext4", large + "ext4", []string{"mkfs.ext4", "-q"}, 8*b.size + spare, (*trial).largeFiles},
		{"xfs", large + "XFS", []string{"mkfs.xfs", "-q", "-m", "reflink=1"}, 8*b.size + spare, (*trial).largeFiles},
		{"files", fmt.Sprintf("%d files on ext4", b.files), []string{"mkfs.ext4", "-q", "-i", "4096"}, 4*blockSize*int64(b.files) + spare, (*trial).smallFiles},
	}
}

func (b *bench) measure(ctx context.Context, c benchCase) (err error) {
	t := &trial{bench: b, label: c.label}
	defer func() { err = errors.Join(err, t.remove()) }()
	if err := t.start(ctx, c); err != nil {
		return err
	}
	return c.measure(t, ctx)
}
