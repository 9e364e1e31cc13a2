package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

const (
	// plainCopy is the second column of the table cluster-push.
	plainCopy    = 1
	pushedLayers = 5
)

// arrival is the time until two of the three servers have the content, and until all have it.
type arrival struct{ majority, all time.Duration }

// push measures holt push beside a plain copy.
func (b *bench) push(ctx context.Context) (err error) {
	b.table.Columns = []string{"holt push", "plain copy"}
	dir, err := os.MkdirTemp("", "holt-bench-push-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	archive := filepath.Join(dir, "image.tar")
	for _, form := range []string{"compressed", "uncompressed"} {
		if err := writeRandomImage(archive, b.layerSize(), form == "uncompressed"); err != nil {
			return err
		}
		for round := range b.Rounds {
			if err := errors.Join(b.pushTurn(ctx, archive, form, round), b.down()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bench) layerSize() int64 {
	if b.Quick {
		return 2e6
	}
	return 100e6
}

func writeRandomImage(path string, layerSize int64, uncompressed bool) error {
	spec := ociarchive.Spec{Name: "holt.local/large:1", Uncompressed: uncompressed}
	for i := range pushedLayers {
		data := make([]byte, layerSize)
		_, _ = rand.Read(data) // never fails
		spec.Layers = append(spec.Layers, ociarchive.Layer{fmt.Sprint("/data-", i): {Data: data}})
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(ociarchive.Write(file, spec), file.Close())
}

// pushTurn starts a new cluster, because a server's heap would still be large from the last push.
func (b *bench) pushTurn(ctx context.Context, archive, form string, round int) error {
	ctx, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	if err := b.start(ctx); err != nil {
		return err
	}
	sides := []func(context.Context, string) (arrival, error){holt: b.pushAndWeigh, plainCopy: b.copyToServers}
	for i := range sides {
		column := (round + i) % len(sides)
		syscall.Sync()
		took, err := sides[column](ctx, archive)
		if err != nil {
			return fmt.Errorf("%s: %w", b.table.Columns[column], err)
		}
		b.table.AddTimes(form+" layers, on two of three servers", column, took.majority)
		b.table.AddTimes(form+" layers, on all three", column, took.all)
	}
	return nil
}

// pushAndWeigh also adds the largest growth of a server's memory to the table.
func (b *bench) pushAndWeigh(ctx context.Context, archive string) (arrival, error) {
	before := map[int]int64{}
	for _, server := range b.cluster.Servers() {
		rss, _, err := figures.Memory(server.PID)
		if err := errors.Join(err, figures.ForgetPeak(server.PID)); err != nil {
			return arrival{}, err
		}
		before[server.PID] = rss
	}
	took, err := b.pushToServers(ctx, archive)
	if err != nil {
		return took, err
	}
	var growth int64
	for pid, rss := range before {
		peak, err := figures.Peak(pid)
		if err != nil {
			return took, err
		}
		growth = max(growth, peak-rss)
	}
	b.table.Add("growth of a server's peak memory", holt, figures.Bytes, float64(growth))
	return took, nil
}

func (b *bench) pushToServers(ctx context.Context, archive string) (took arrival, err error) {
	began := time.Now()
	out, err := exec.CommandContext(ctx, b.programs.Holt, "push", "--kubeconfig", b.cluster.Local.Kubeconfig(), archive).CombinedOutput()
	if err != nil {
		return took, fmt.Errorf("%w: %s", err, out)
	}
	took.majority = time.Since(began)
	for _, server := range b.cluster.Servers() {
		for b.storedBytes(server.Name) < pushedLayers*b.layerSize() {
			if !harness.Sleep(ctx, 5*time.Millisecond) {
				return took, fmt.Errorf("%s lacks layers: %w", server.Name, ctx.Err())
			}
		}
	}
	took.all = time.Since(began)
	return took, nil
}

// storedBytes is the size of a server's complete blobs.
func (b *bench) storedBytes(server string) (sum int64) {
	files, _ := filepath.Glob(filepath.Join(b.cluster.Local.DataDir(server), "images", "*", "sha256-*")) // the pattern is valid
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			sum += info.Size()
		}
	}
	return sum
}
