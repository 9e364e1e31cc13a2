package nodepaths

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// share puts dir on a shared mount, so that the node sees what a driver mounts there in its container. Under systemd all
// mounts are shared already. If only the second mount call fails, the bind mount stays, and the next call reuses it.
func share(dir string) error {
	dir, above, err := mountsAbove(dir)
	if err != nil {
		return err
	}
	if len(above) > 0 && strings.Contains(above[0].Optional, "shared:") {
		return nil
	}
	if len(above) == 0 || above[0].Mountpoint != dir {
		if err := unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("mount %s on itself: %w", dir, err)
		}
	}
	if err := unix.Mount("", dir, "", unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("make the mount %s shared: %w", dir, err)
	}
	return nil
}

// Unshare removes the mount that Open has made of Kubelet. A disk or another directory that is mounted there stays.
func (p Paths) Unshare(ctx context.Context) error {
	dir, above, err := mountsAbove(p.Kubelet)
	if err != nil || len(above) < 2 {
		return err
	}
	top := above[0]
	parent := above[1]
	if top.Mountpoint != dir || top.Major != parent.Major || top.Minor != parent.Minor ||
		top.Root != filepath.Join(parent.Root, strings.TrimPrefix(dir, parent.Mountpoint)) {
		return nil
	}
	return mounts.Detach(ctx, dir)
}

// mountsAbove returns dir without links, and the mount that has dir, followed by that mount's ancestors.
func mountsAbove(dir string) (real string, chain []*mountinfo.Info, err error) {
	if real, err = filepath.EvalSymlinks(dir); err != nil {
		return "", nil, err
	}
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, real, 0, unix.STATX_MNT_ID, &stat); err != nil {
		return "", nil, fmt.Errorf("find the mount of %s: %w", real, err)
	}
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return "", nil, err
	}
	byID := map[int]*mountinfo.Info{}
	for _, m := range all {
		byID[m.ID] = m
	}
	for m := byID[int(stat.Mnt_id)]; m != nil; m = byID[m.Parent] {
		chain = append(chain, m)
		delete(byID, m.ID) // the root can be its own parent
	}
	return real, chain, nil
}
