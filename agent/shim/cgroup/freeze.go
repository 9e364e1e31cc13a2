package cgroup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/kernelfile"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// freezePollInterval is how often Freeze checks whether all processes have stopped.
	freezePollInterval = 2 * time.Millisecond
	// firstFreezeTimeout is how long the v1 freezer gets before Freeze starts over. It doubles with each attempt.
	firstFreezeTimeout = 500 * time.Millisecond
	// refreezeDelay is how long the processes run between two attempts.
	refreezeDelay = 10 * time.Millisecond
)

var errNoFreezer = errors.New("cgroup: no freezer is mounted; mount cgroup2 on /sys/fs/cgroup")

// CanFreeze reports whether the machine has a freezer, which is either the v1 controller or the v2 hierarchy.
func (g *Group) CanFreeze() bool {
	_, _, ok := g.dirOf("freezer")
	return ok
}

// Freeze stops every process in the group and its subgroups, and returns when all have stopped. It creates the group if
// necessary. After an error some processes may be frozen, so the caller must call Thaw in any case.
func (g *Group) Freeze(ctx context.Context) error {
	if err := g.Make("freezer"); err != nil {
		return err
	}
	_, v2, _ := g.dirOf("freezer")
	timeout := firstFreezeTimeout
	attemptBegan := time.Now()
	for {
		// The request is repeated, because v1 then tries again to stop the processes that it has missed.
		if err := g.setFrozen(true); err != nil {
			return err
		}
		if frozen, err := g.Frozen(); frozen || err != nil {
			return err
		}
		delay := freezePollInterval
		// Cgroup v1 stays in FREEZING forever if a process waits in the kernel for a frozen one, for example during an exec.
		if !v2 && time.Since(attemptBegan) > timeout {
			if err := g.Thaw(); err != nil {
				return err
			}
			delay = refreezeDelay
			timeout *= 2
			attemptBegan = time.Now()
		}
		if !sleep.For(ctx, delay) {
			return context.Cause(ctx)
		}
	}
}

// Thaw undoes Freeze. The processes stay frozen if a group above this one is frozen too, such as a local cluster's host.
func (g *Group) Thaw() error { return g.setFrozen(false) }

// Frozen reports whether all processes of the group and its subgroups are frozen.
func (g *Group) Frozen() (bool, error) {
	dir, v2, ok := g.dirOf("freezer")
	if !ok {
		return false, errNoFreezer
	}
	name := "freezer.state"
	if v2 {
		name = "cgroup.events"
	}
	data, err := kernelfile.Read(filepath.Join(dir, name))
	if err != nil {
		return false, fmt.Errorf("cgroup: read the state of the freezer: %w", err)
	}
	if !v2 {
		return strings.TrimSpace(string(data)) == "FROZEN", nil
	}
	frozen, err := counter(data, "frozen")
	return frozen == 1, err
}

func (g *Group) setFrozen(frozen bool) error {
	dir, v2, ok := g.dirOf("freezer")
	if !ok {
		return errNoFreezer
	}
	return writeFrozen(dir, v2, frozen)
}

// writeFrozen asks the kernel to freeze or thaw one group, and does not wait for the result.
func writeFrozen(dir string, v2, frozen bool) error {
	switch {
	case v2 && frozen:
		return writeIfPresent(dir, "cgroup.freeze", "1")
	case v2:
		return writeIfPresent(dir, "cgroup.freeze", "0")
	case frozen:
		return writeIfPresent(dir, "freezer.state", "FROZEN")
	}
	return writeIfPresent(dir, "freezer.state", "THAWED")
}
