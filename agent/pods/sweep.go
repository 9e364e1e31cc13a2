package pods

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/cgroup"
)

// sweeper removes the leftovers of lost pods. After a damaged record or an emptied run directory, they would stay forever.
type sweeper struct {
	cfg   *Config
	links Links
	log   *slog.Logger
}

// sweep removes the logs, cgroups and links of all pods except the running ones. Only Run calls it, so no pod starts
// meanwhile.
func (s sweeper) sweep(ctx context.Context, running []types.UID) {
	known := map[types.UID]bool{}
	var keep []string
	for _, uid := range running {
		known[uid] = true
		keep = append(keep, string(uid))
	}
	// A process that hangs in the kernel cannot be killed, and must not block Run.
	bounded, cancel := context.WithTimeout(ctx, s.cfg.Timing.Call)
	defer cancel()
	// The three sweeps are independent, so each runs even if another fails.
	logsErr := s.sweepLogs(known)
	groupsErr := s.sweepGroups(bounded, known)
	linksErr := s.links.Sweep(keep)
	if err := errors.Join(logsErr, groupsErr, linksErr); err != nil && ctx.Err() == nil {
		s.log.Warn("failed to remove some leftovers of orphaned pods", "error", err)
	}
}

func (s sweeper) sweepLogs(known map[types.UID]bool) error {
	// If the listing fails, the logs that were found are still removed. All errors are returned together.
	own, err := s.cfg.Paths.OwnLogs()
	for _, logs := range own {
		if !known[types.UID(logs.UID)] {
			s.log.Info("removing the logs of an orphaned pod", "dir", logs.Dir(""))
			err = errors.Join(err, logs.Remove())
		}
	}
	return err
}

// sweepGroups kills the processes of lost pods, and removes their cgroups. It stops if a parent cgroup cannot be opened.
// After any other failure it continues, and returns all errors together.
func (s sweeper) sweepGroups(ctx context.Context, known map[types.UID]bool) error {
	keep := map[string]bool{}
	for uid := range known {
		keep["pod"+string(uid)] = true
		keep[filepath.Base(oci.ShimGroup(s.cfg.CgroupRoot, uid))] = true
	}
	var errs error
	for _, class := range []string{oci.ShimsGroup, "", oci.BurstableGroup, oci.BestEffortGroup} {
		group, err := cgroup.Open(filepath.Join(s.cfg.CgroupRoot, class))
		if err != nil {
			return err
		}
		names, err := group.Children()
		errs = errors.Join(errs, err)
		for _, name := range names {
			ofPod := strings.HasPrefix(name, "pod") || (class == oci.ShimsGroup && strings.HasPrefix(name, oci.ShimPrefix))
			if !ofPod || keep[name] {
				continue
			}
			s.log.Warn("killing the processes of an orphaned pod", "cgroup", name)
			lost := group.Child(name)
			if err := lost.Kill(ctx); err != nil {
				errs = errors.Join(errs, err)
				continue
			}
			errs = errors.Join(errs, lost.Remove(ctx))
		}
	}
	return errs
}
