//go:build linux

package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/sleep"
)

const describeTimeout = 30 * time.Second

// describe runs holt upgrade describe with a binary. It fails unless the binary accepts the command line.
func describe(ctx context.Context, binary string, commandLine []string) (Description, error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	for {
		cmd := exec.CommandContext(ctx, binary, append([]string{"upgrade", "describe", "--"}, commandLine...)...)
		cmd.WaitDelay = describeTimeout
		out, err := cmd.Output()
		if errors.Is(err, syscall.ETXTBSY) && sleep.For(ctx, pollInterval) { // a forked child still has the file open
			continue
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %.300s", err, bytes.TrimSpace(exit.Stderr))
		}
		if err != nil {
			return Description{}, err
		}
		var d Description
		err = json.Unmarshal(out, &d)
		return d, err
	}
}

// features returns the features that the described binary reports.
func (d Description) features() ([]string, error) {
	var capabilities struct {
		Features []string `json:"features"`
	}
	if err := json.Unmarshal(d.Capabilities, &capabilities); err != nil {
		return nil, fmt.Errorf("decode the capabilities of %s: %w", d.Version, err)
	}
	return capabilities.Features, nil
}

// CheckPredecessor fails if this binary has been staged by a process that is too old. holt upgrade describe calls it, because
// the command and the machines of an old release would otherwise accept this binary, and begin a rolling upgrade to it.
func CheckPredecessor(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	isStaged := strings.HasPrefix(filepath.Base(filepath.Dir(self)), stagingPrefix)
	if !isStaged {
		return nil
	}
	parent := fmt.Sprintf("/proc/%d/exe", os.Getppid())
	d, err := describe(ctx, parent, []string{"version"})
	if err != nil {
		return nil // the kernel may hide the parent's binary, which must not block an upgrade
	}
	features, err := d.features()
	if err != nil {
		return err
	}
	return compat.CheckFeatures("the running binary ("+d.Version+")", features)
}
