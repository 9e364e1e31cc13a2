package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/holt-project/holt/server/backup/s3"
)

// SaveTo is Save for a target that is a path or an s3:// address.
func (c *Client) SaveTo(ctx context.Context, store s3.Config, target string, plain, force bool) (h Header, err error) {
	if !strings.HasPrefix(target, s3.Scheme) {
		return c.Save(ctx, target, plain, force)
	}
	err = withTempFile(store, target, func(bucket *s3.Bucket, key, file string) error {
		if !force { // not every store has conditional writes
			objects, err := bucket.List(ctx, key)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(objects, func(o s3.Object) bool { return o.Key == key }) {
				return fmt.Errorf("%s already exists: choose another name, or replace it with --force", target)
			}
		}
		h, err = c.Save(ctx, file, plain, false)
		if err != nil {
			return err
		}
		return upload(ctx, bucket, key, file, c.Progress)
	})
	return h, err
}

// Fetch calls use with the path of a backup. A source in S3 is downloaded to a temporary file for that time.
func Fetch(ctx context.Context, store s3.Config, source string, progress Progress, use func(path string) error) error {
	if !strings.HasPrefix(source, s3.Scheme) {
		return use(source)
	}
	return withTempFile(store, source, func(bucket *s3.Bucket, key, file string) error {
		body, size, err := bucket.Get(ctx, key)
		if err != nil {
			return err
		}
		defer body.Close()
		limited := &io.LimitedReader{R: progress.Reader("downloading", body, size), N: maxFile}
		_, err = receive(limited, file)
		// Reaching the limit cuts the download short, so the size replaces whatever error receive returned.
		if limited.N == 0 {
			err = fmt.Errorf("%w: it is larger than any backup can be", ErrNotBackup)
		} else if errors.Is(err, syscall.ENOSPC) {
			err = fmt.Errorf("%w: set TMPDIR to a directory with enough space for the backup", err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
		return use(file)
	})
}

// withTempFile calls do with the bucket and key of an address, and with a path in a private temporary directory.
func withTempFile(store s3.Config, address string, do func(bucket *s3.Bucket, key, file string) error) error {
	bucket, key, err := store.Open(address)
	if err != nil {
		return err
	}
	if key == "" || strings.HasSuffix(key, "/") {
		return fmt.Errorf("%s is a directory, not a file; to see its files, run: holt snapshot list %[1]s", address)
	}
	dir, err := os.MkdirTemp("", "holt-s3-")
	if err != nil {
		return err
	}
	// A failed cleanup only leaves a private temporary directory behind, so it does not change the result.
	defer os.RemoveAll(dir)
	return do(bucket, key, filepath.Join(dir, "backup"))
}
