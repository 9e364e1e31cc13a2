package localcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/linux/netdump"
)

// downTimeout limits a removal, which takes about a second unless a process cannot be killed.
const downTimeout = 2 * time.Minute

// Down removes a cluster from $HOLT_SANDBOX_ROOT (by default /var/lib/holt/sandboxes), no matter how far its Up got, and
// reports whether the cluster existed. It removes the files last, so it can be repeated after an error.
func Down(ctx context.Context, name string) (found bool, err error) {
	if err := requireRoot(); err != nil {
		return false, err
	}
	dir, err := clusterDir(name)
	if err != nil {
		return false, err
	}
	return down(ctx, dir)
}

// Down removes this cluster like the function Down, and waits for the processes that this handle started.
func (s *Cluster) Down(ctx context.Context) error {
	if err := requireRoot(); err != nil {
		return err
	}
	if _, err := down(ctx, s.dir); err != nil {
		return err
	}
	s.joinAll()
	return nil
}

// down implements Down. After an error, found is true if down got as far as reading the record.
func down(ctx context.Context, dir string) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, downTimeout)
	defer cancel()
	// A missing directory is not an error, because parts of the cluster may still be left in the kernel.
	unlock, err := lockDir(ctx, dir, unix.LOCK_EX)
	gone := errors.Is(err, os.ErrNotExist)
	if err != nil && !gone {
		return false, err
	}
	if !gone {
		defer unlock()
	}
	// Read the record only now that the lock is held, because a concurrent Up may just have written it.
	rec, err := readRecord(dir)
	if errors.Is(err, os.ErrNotExist) {
		rec, err = recoverRecord(dir)
	}
	if err != nil {
		return true, err
	}
	if gone && rec == nil {
		return false, nil
	}
	s, err := newCluster(dir, rec, slog.New(slog.DiscardHandler))
	if err != nil {
		return true, err
	}
	if gone {
		return true, s.removeFromKernel(ctx)
	}
	return true, s.tearDown(ctx)
}

// recoverRecord handles a cluster whose directory has been deleted. From what is left in the kernel, it rebuilds enough of
// the record to remove the rest. It returns nil if no bridge claims the directory.
func recoverRecord(dir string) (*record, error) {
	links, err := netdump.Links()
	if err != nil {
		return nil, fmt.Errorf("listing links: %w", err)
	}
	r := record{Name: filepath.Base(dir), Index: -1}
	for _, l := range links {
		if l.Attrs().Alias != claimPrefix+dir {
			continue
		}
		r.Bridge = l.Attrs().Name
		if _, err := fmt.Sscanf(r.Bridge, bridgePattern, &r.Index); err != nil {
			return nil, fmt.Errorf("the network interface %s is marked as a local cluster's bridge, but has an unexpected name", r.Bridge)
		}
	}
	if r.Index < 0 {
		return nil, nil
	}
	names, err := os.ReadDir(netnsDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, n := range names {
		role, number, ok := parseNetNS(r.Name, n.Name())
		if ok {
			r.Hosts = append(r.Hosts, r.planHost(role, number))
		}
	}
	return &r, nil
}

// tearDown removes the whole cluster. The caller must hold the cluster's lock. The files go last, because a second attempt
// needs the record.
func (s *Cluster) tearDown(ctx context.Context) error {
	if s.rec == nil {
		return removeFiles(s.dir)
	}
	// If a cluster in another directory has taken this name, the kernel's objects belong to it and must stay.
	other, err := claimedElsewhere(s.dir)
	if err != nil {
		return err
	}
	if other == "" {
		if err := s.removeFromKernel(ctx); err != nil {
			return fmt.Errorf("removing local cluster %s: %w; try again: holt down --name %s", s.rec.Name, err, s.rec.Name)
		}
	}
	// This only waits for the killed processes to be reaped, and cannot fail.
	s.joinAll()
	if err := s.admin.withdraw(); err != nil {
		return err
	}
	return removeFiles(s.dir)
}

func (s *Cluster) removeFromKernel(ctx context.Context) error {
	if err := mounts.ThawBelow(s.dir); err != nil {
		return err
	}
	var group errgroup.Group
	for _, h := range s.hosts {
		group.Go(func() error { return h.powerOff(ctx) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	unlock, err := lockMachine(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.lan.unsetForwarding(); err != nil {
		return err
	}
	if err := s.groups.remove(ctx, filepath.Join(cgroupTop, s.rec.Name)); err != nil {
		return err
	}
	// This is a best effort, because other clusters may still be using the parent cgroup.
	s.groups.removeTop()
	// The bridge goes last, because it reserves the cluster's name and subnet.
	return s.lan.removeBridge()
}

// removeFiles removes the cluster's directory, leaving the record until last. It also removes the root directory of all
// clusters if that is then empty.
func removeFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == recordFile {
			continue
		}
		if err := removeTree(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	if err := os.Remove(filepath.Join(dir, recordFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.Remove(dir); err != nil {
		return err
	}
	root := filepath.Dir(dir)
	// Rmdir fails if a directory is not empty, in which case it should stay.
	if err := unix.Rmdir(root); err == nil && root == defaultRoot {
		_ = unix.Rmdir(filepath.Dir(root))
	}
	return nil
}
