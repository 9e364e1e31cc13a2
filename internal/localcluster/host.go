package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// host controls one host of a cluster. It does not lock anything itself: to change the host, the caller must hold either
// the host's lock or the cluster's exclusive lock.
type host struct {
	hostRecord
	paths  paths
	cgroup string // relative to the root of every hierarchy
	weight int    // CPU weight, as a multiple of an agent's
	env    []string
	groups cgroups
	lan    lan

	mu      sync.Mutex
	child   *child // guarded by mu; the process that this handle started last
	reapers sync.WaitGroup
}

func (h *host) inspect() (Host, error) {
	pid, err := h.mainPID()
	if err != nil {
		return Host{}, err
	}
	out := Host{Name: h.Name, Role: h.Role, Address: h.Address.String(), PID: pid, NetNS: h.NetNS, State: StateRunning,
		RunsAgent: h.runsAgent()}
	// frozen and isCut are false if their file cannot be read, so such a host is shown as running.
	switch {
	case pid == 0:
		out.State = StateStopped
	case h.groups.frozen(h.cgroup):
		out.State = StatePaused
	case h.isCut():
		out.State = StateCut
	}
	return out, nil
}

// boot creates the directories, network and cgroup that the host's process needs, unless they already exist. If it fails,
// what it has created stays, for the next boot to reuse or for powerOff to remove.
func (h *host) boot(ctx context.Context) error {
	for _, dir := range []string{h.paths.data, h.paths.log, h.paths.run} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := h.lan.connect(h.hostRecord); err != nil {
		return err
	}
	if err := awaitLink(ctx, h.Link); err != nil {
		return err
	}
	// If the marker of a cut cannot be checked, the host stays connected.
	if h.isCut() {
		if err := setCut(h.Link, true); err != nil {
			return err
		}
	}
	if err := h.groups.make(filepath.Join(h.cgroup, mainCgroup)); err != nil {
		return err
	}
	// This ignores errors, because the host also works with the default weight.
	h.groups.setCPUWeight(h.cgroup, h.weight)
	return nil
}

// start boots the host if necessary and starts its holt process. It fails if that process is already running.
func (h *host) start(ctx context.Context) error {
	// A cgroup that is missing or unreadable counts as not frozen.
	if h.groups.frozen(h.cgroup) {
		return fmt.Errorf("%s: %w", h.Name, ErrPaused)
	}
	pid, err := h.mainPID()
	if err != nil {
		return err
	}
	if pid != 0 {
		return fmt.Errorf("%s: %w (pid %d)", h.Name, ErrRunning, pid)
	}
	if err := h.boot(ctx); err != nil {
		return err
	}
	return h.spawn()
}

func (h *host) stopMain(ctx context.Context, signal unix.Signal) error {
	// A cgroup that is missing or unreadable counts as not frozen.
	if h.groups.frozen(h.cgroup) {
		return fmt.Errorf("%s: %w", h.Name, ErrPaused)
	}
	return h.signalMain(ctx, signal)
}

// powerOff implements Kill, and is also the first step of Down. It is safe to repeat.
func (h *host) powerOff(ctx context.Context) error {
	// Cut the network first. Otherwise the kernel would send FIN or RST for the killed processes, which a host that has
	// lost power does not do.
	if err := setCut(h.Link, true); err != nil {
		return err
	}
	// stop is valid even after an error, and that error is returned below with those of the next steps.
	stop, err := abortNFS(ctx, h.paths.dir)
	// A process that waits for a frozen volume cannot be killed, so thaw the volumes first. Thaw them again afterward, because
	// the agent may freeze one for a volume snapshot just before it is killed. Each step runs even if an earlier one failed.
	thawErr := mounts.ThawBelow(h.paths.run)
	killErr := h.groups.kill(ctx, h.cgroup)
	thawAgainErr := mounts.ThawBelow(h.paths.run)
	stop()
	if err := errors.Join(err, thawErr, killErr, thawAgainErr); err != nil {
		return err
	}
	if err := h.reaped(ctx); err != nil {
		return err
	}
	if err := unmountBelow(h.paths.dir, h.paths.data); err != nil {
		return err
	}
	if err := h.lan.disconnect(h.hostRecord); err != nil {
		return err
	}
	if err := h.groups.remove(ctx, h.cgroup); err != nil {
		return err
	}
	if err := removeTree(h.paths.run); err != nil {
		return err
	}
	if err := os.Mkdir(h.paths.run, 0o700); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// The data directory may be a separate disk. Detach the loop devices before unmounting it, because afterward the kernel
	// would not know the paths of their disk images.
	if err := loop.DetachBelow(h.paths.dir); err != nil {
		return err
	}
	return unmountBelow(h.paths.data)
}

func (h *host) pause(ctx context.Context) error {
	err := h.groups.freeze(ctx, h.cgroup)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: %w", h.Name, ErrNotRunning)
	}
	if err != nil {
		// Do not leave the host partly frozen.
		return errors.Join(err, h.groups.thaw(h.cgroup, false))
	}
	return nil
}

func (h *host) resume() error { return h.groups.thaw(h.cgroup, false) }

func (h *host) cut() error {
	if err := os.WriteFile(h.paths.cutMark, nil, 0o600); err != nil {
		return err
	}
	return setCut(h.Link, true)
}

func (h *host) heal() error {
	if err := setCut(h.Link, false); err != nil {
		return err
	}
	err := os.Remove(h.paths.cutMark)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// isCut checks for the marker file, which survives when Kill removes the host's network link. It returns false if the file
// cannot be checked.
func (h *host) isCut() bool {
	_, err := os.Stat(h.paths.cutMark)
	return err == nil
}
