package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// These errors are returned by operations on a host.
var (
	ErrNotRunning = errors.New("its holt process is not running")
	ErrRunning    = errors.New("its holt process is already running")
	ErrPaused     = errors.New("the host is paused; resume it first")
)

// verbTimeout limits an operation on a host.
const verbTimeout = 30 * time.Second

// onHost runs f with the host's lock held.
func (s *Cluster) onHost(ctx context.Context, name string, f func(context.Context, *host) error) error {
	if err := requireRoot(); err != nil {
		return err
	}
	h, err := s.host(name)
	if err != nil {
		return err
	}
	unlockCluster, err := lockDir(ctx, s.dir, unix.LOCK_SH)
	if errors.Is(err, os.ErrNotExist) {
		return notFound(s.rec.Name)
	}
	if err != nil {
		return err
	}
	defer unlockCluster()
	unlockHost, err := lockDir(ctx, h.paths.dir, unix.LOCK_EX)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("local cluster %s was only partly created; remove it with: holt down --name %s", s.rec.Name, s.rec.Name)
	}
	if err != nil {
		return err
	}
	defer unlockHost()
	ctx, cancel := context.WithTimeout(ctx, verbTimeout)
	defer cancel()
	return f(ctx, h)
}

func (s *Cluster) host(name string) (*host, error) {
	var names []string
	for _, h := range s.hosts {
		if h.Name == name {
			return h, nil
		}
		names = append(names, h.Name)
	}
	return nil, fmt.Errorf("%w: %q; the hosts in local cluster %s are %s", ErrUnknownHost, name, s.rec.Name, strings.Join(names, ", "))
}

// Kill simulates a power cut. All processes of the host die at once without notifying their peers, and everything in memory
// is lost: mounts, the network namespace, cgroups and the run directory. The data and log directories remain.
func (s *Cluster) Kill(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(ctx context.Context, h *host) error { return h.powerOff(ctx) })
}

// KillProcess sends SIGKILL to the host's holt process alone, as kill -9 does; pods keep running.
func (s *Cluster) KillProcess(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(ctx context.Context, h *host) error {
		return h.stopMain(ctx, unix.SIGKILL)
	})
}

// Stop sends SIGTERM to the host's holt process, and waits up to 30 seconds for it to exit. Pods keep running.
func (s *Cluster) Stop(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(ctx context.Context, h *host) error {
		err := h.stopMain(ctx, unix.SIGTERM)
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("%s did not exit after SIGTERM; kill it with: holt host kill --process %s --name %s: %w",
				name, name, s.rec.Name, err)
		}
		return err
	})
}

// Start runs the host's holt process again. After Stop or KillProcess, the pods are still running; after Kill, the host
// boots from scratch. Start returns as soon as the process is running, without waiting for it to be ready.
func (s *Cluster) Start(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(ctx context.Context, h *host) error { return h.start(ctx) })
}

// Pause freezes every process of the host, pods too, until Resume. Packets still reach its kernel, which answers
// pings and accepts connections, as on an overloaded host.
func (s *Cluster) Pause(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(ctx context.Context, h *host) error { return h.pause(ctx) })
}

// Resume undoes Pause; a host that is not paused stays as it is.
func (s *Cluster) Resume(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(_ context.Context, h *host) error { return h.resume() })
}

// Cut silently drops all packets to and from the host, so connections hang. It lasts until Heal, even across Kill and
// Start.
func (s *Cluster) Cut(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(_ context.Context, h *host) error { return h.cut() })
}

// Heal undoes Cut; a host that is not cut stays as it is.
func (s *Cluster) Heal(ctx context.Context, name string) error {
	return s.onHost(ctx, name, func(_ context.Context, h *host) error { return h.heal() })
}
