package main

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

const (
	largeFiles = 16
	// pageSize is the size of each write to a large file.
	pageSize = 8 << 10
	// smallFileSize is the content of each small file, which takes a whole block on the disk.
	smallFileSize = 100
	blockSize     = 4 << 10
	filesPerDir   = 1000

	// writerArgument makes this program the writer, which overwrites a page in each large file every writeInterval.
	writerArgument = "writer"
	writeInterval  = 50 * time.Millisecond
)

func largeFile(dir string, n int) string { return filepath.Join(dir, fmt.Sprint("large-", n)) }

func createLargeFiles(dir string, total int64) error {
	for n := range largeFiles {
		file, err := os.Create(largeFile(dir, n))
		if err != nil {
			return err
		}
		_, err = io.CopyN(file, cryptorand.Reader, total/largeFiles)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

func createSmallFiles(ctx context.Context, dir string, count int) error {
	content := make([]byte, smallFileSize)
	for n := 0; n < count && ctx.Err() == nil; n++ {
		subdir := filepath.Join(dir, fmt.Sprint(n/filesPerDir))
		if n%filesPerDir == 0 {
			if err := os.Mkdir(subdir, 0o755); err != nil {
				return err
			}
		}
		_, _ = cryptorand.Read(content) // never fails
		if err := os.WriteFile(filepath.Join(subdir, fmt.Sprint(n)), content, 0o644); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// overwritePages gives random pages of a file new content. It does not sync them.
func overwritePages(path string, count int) (err error) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	page := make([]byte, pageSize)
	for range count {
		_, _ = cryptorand.Read(page) // never fails
		if _, err := file.WriteAt(page, pageSize*rand.Int64N(info.Size()/pageSize)); err != nil {
			return err
		}
	}
	return nil
}

func keepWriting(ctx context.Context, dir string) error {
	for harness.Sleep(ctx, writeInterval) {
		for n := range largeFiles {
			if err := overwritePages(largeFile(dir, n), 1); err != nil {
				return err
			}
		}
	}
	return nil
}

// sizeOf adds up the sizes of the files below a directory, which need not exist.
func sizeOf(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) && total == 0 {
		return 0, nil
	}
	return total, err
}
