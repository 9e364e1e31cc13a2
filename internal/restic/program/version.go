package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// minimumVersion and minimumMinor name the same release.
	minimumVersion = "0.18.0"
	minimumMinor   = 18

	versionTimeout = time.Minute
	busyRetryDelay = 20 * time.Millisecond
)

// check runs the program to see whether it is a restic that is new enough.
func check(ctx context.Context, path string) (checkedFile, error) {
	// Stat comes first, so that a file that is replaced during the check is checked again by the next call of Find.
	info, err := os.Stat(path)
	if err != nil {
		return checkedFile{}, err
	}
	output, err := runVersion(ctx, path)
	if err != nil {
		return checkedFile{}, fmt.Errorf("run %s version: %w", path, err)
	}
	var major, minor, patch int
	if _, err := fmt.Sscanf(string(output), "restic %d.%d.%d", &major, &minor, &patch); err != nil {
		return checkedFile{}, fmt.Errorf("%s version printed %.80q instead of a version of restic", path, output)
	}
	if major == 0 && minor < minimumMinor {
		return checkedFile{}, fmt.Errorf("%w, but %s is version %d.%d.%d", ErrMissing, path, major, minor, patch)
	}
	return checkedFile{path: path, info: info}, nil
}

func runVersion(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	for {
		cmd := exec.CommandContext(ctx, path, "version")
		cmd.WaitDelay = time.Second
		output, err := cmd.Output()
		if err != nil && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		// A child that another goroutine forked while the file was being unpacked keeps it open for writing until its own
		// exec, and Linux refuses to run such a file.
		if !errors.Is(err, syscall.ETXTBSY) || !sleep.For(ctx, busyRetryDelay) {
			return output, err
		}
	}
}
