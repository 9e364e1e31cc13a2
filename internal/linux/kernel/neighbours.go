package kernel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/bits"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	netSysctls = "/proc/sys/net"
	// defaultNeighbours is the default of gc_thresh2, above which the kernel evicts entries that are still in use. At
	// gc_thresh3, which is twice as high, it drops packets to new neighbors.
	defaultNeighbours = 512
	// otherNeighbours is the room for a node's pods, routers and clients.
	otherNeighbours = 256
)

// Members are the machines that this machine talks to. *gossip.Pool implements it.
type Members interface {
	Size() int
	Changed() <-chan struct{}
}

// FitNeighbours raises the limits of the kernel's ARP and NDP tables as the cluster grows, until ctx is done. It never
// lowers a limit, and does nothing for up to 256 members. If it cannot raise a limit, it logs the command for an
// administrator to run.
func FitNeighbours(ctx context.Context, m Members, log *slog.Logger) {
	fitNeighbours(ctx, netSysctls, m, log)
}

// fitNeighbours raises the limits as the cluster grows, until ctx is done. A failure is only logged, and the next attempt
// comes when the cluster outgrows the size that was tried.
func fitNeighbours(ctx context.Context, sysctls string, m Members, log *slog.Logger) {
	room := defaultNeighbours
	for {
		changed := m.Changed()
		if need := m.Size() + otherNeighbours; need > room {
			room = 1 << bits.Len(uint(need))
			if raised, err := raiseNeighbours(sysctls, room); err != nil {
				log.Warn("the kernel's neighbor table may be too small for the cluster; run this command directly on the machine",
					"command", neighboursCommand(room), "error", err)
			} else if raised {
				log.Info("enlarged the kernel's neighbor table", "gc_thresh2", room, "gc_thresh3", 2*room)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// raiseNeighbours raises the limits to fit room entries. It fails outside the initial network namespace, where the limits
// apply but have no sysctl files.
// It tries every limit and joins the errors. raised is meaningful only if there are none.
func raiseNeighbours(sysctls string, room int) (raised bool, errs error) {
	for _, family := range []string{"ipv4", "ipv6"} {
		// Skip a family that the kernel lacks. After any other error, reading the limits below fails too.
		if _, err := os.Stat(filepath.Join(sysctls, family)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		for name, want := range map[string]int{"gc_thresh2": room, "gc_thresh3": 2 * room} {
			file := filepath.Join(sysctls, family, "neigh/default", name)
			have, err := readNumber(file)
			if err == nil && have < want {
				err = os.WriteFile(file, []byte(strconv.Itoa(want)), 0o644)
				raised = true
			}
			errs = errors.Join(errs, err)
		}
	}
	return raised, errs
}

// CheckNeighbours fails if the kernel is known to have no room for this many neighbors, counted across all network namespaces.
func CheckNeighbours(entries int) error {
	if limit, err := readNumber(netSysctls + "/ipv4/neigh/default/gc_thresh3"); err == nil && limit < entries {
		return fmt.Errorf("the kernel has room for %d neighbors, but %d are needed; run %s", limit, entries, neighboursCommand(entries))
	}
	return nil
}

func neighboursCommand(room int) string {
	return fmt.Sprintf("sysctl net.ipv{4,6}.neigh.default.gc_thresh{2=%d,3=%d}", room, 2*room)
}

func readNumber(file string) (int, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}
