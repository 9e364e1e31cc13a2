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
	// defaultNeighbours is the default of gc_thresh2, from which the kernel evicts entries that are in use. At gc_thresh3,
	// twice as many, it drops packets to further neighbours.
	defaultNeighbours = 512
	// otherNeighbours is the room for a node's pods, routers and clients.
	otherNeighbours = 256
)

// Members are the machines that this machine talks to. *gossip.Pool implements it.
type Members interface {
	Size() int
	Changed() <-chan struct{}
}

// FitNeighbours raises the limits of the kernel's ARP and NDP tables as the members grow, until ctx ends. It lowers no limit,
// and does nothing for up to 256 members. If it may not raise a limit, it logs the command.
func FitNeighbours(ctx context.Context, m Members, log *slog.Logger) {
	fitNeighbours(ctx, netSysctls, m, log)
}

func fitNeighbours(ctx context.Context, sysctls string, m Members, log *slog.Logger) {
	for room := defaultNeighbours; ; {
		changed := m.Changed()
		if need := m.Size() + otherNeighbours; need > room {
			room = 1 << bits.Len(uint(need))
			if raised, err := raiseNeighbours(sysctls, room); err != nil {
				log.Warn("the kernel's neighbour table may be too small for the cluster; run the command on the machine itself",
					"command", neighboursCommand(room), "error", err)
			} else if raised {
				log.Info("the kernel's neighbour table is enlarged", "gc_thresh2", room, "gc_thresh3", 2*room)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// raiseNeighbours fails outside the first network namespace, where the limits hold but have no files.
func raiseNeighbours(sysctls string, room int) (raised bool, errs error) {
	for _, family := range []string{"ipv4", "ipv6"} {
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

// CheckNeighbours fails if the kernel is known to have no room for so many neighbours, in all network namespaces together.
func CheckNeighbours(entries int) error {
	if limit, err := readNumber(netSysctls + "/ipv4/neigh/default/gc_thresh3"); err == nil && limit < entries {
		return fmt.Errorf("the kernel has room for %d neighbours, and %d are needed: run %s", limit, entries, neighboursCommand(entries))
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
