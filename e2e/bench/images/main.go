package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

func main() {
	harness.Main("images", func(ctx context.Context) error {
		var run figures.Run
		if err := run.Parse(flag.CommandLine, os.Args[1:]); err != nil {
			return err
		}
		table := &figures.Table{Name: "images", Columns: []string{"Holt", "containerd"}}
		return run.Measure(ctx, table, func(ctx context.Context) error { return measure(ctx, run.Rounds, table) })
	})
}

func measure(ctx context.Context, rounds int, table *figures.Table) (err error) {
	dir, err := os.MkdirTemp("", "holt-bench-images-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p, err := startPeer(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	s, err := newSample(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	for range rounds {
		for column, pull := range []func() (time.Duration, error){
			func() (time.Duration, error) { return ours(ctx, filepath.Join(dir, "holt"), s.ref) },
			func() (time.Duration, error) { return p.pull(ctx, s.ref) },
		} {
			took, err := pull()
			if err != nil {
				return err
			}
			table.AddTimes("pull and unpack an image of 500 MiB in 10 layers", column, took)
		}
	}
	return nil
}

// ours measures with an empty store.
func ours(ctx context.Context, dir, ref string) (took time.Duration, err error) {
	s, err := image.Open(dir, image.Options{}, slog.New(slog.DiscardHandler))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close(), os.RemoveAll(dir)) }()
	unix.Sync()
	begun := time.Now()
	_, err = s.Pull(ctx, ref, image.Auth{})
	return time.Since(begun), err
}

func (p *peer) pull(ctx context.Context, ref string) (time.Duration, error) {
	unix.Sync()
	begun := time.Now()
	if err := p.ctr(ctx, "images", "pull", "--plain-http", ref); err != nil {
		return 0, err
	}
	took := time.Since(begun)
	return took, p.ctr(ctx, "images", "rm", "--sync", ref)
}
