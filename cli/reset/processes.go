package reset

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/cli/machine"
)

// stopTimeout is how long processes may take to exit. It matches the systemd unit.
const stopTimeout = 90 * time.Second

func planStop(p *plan, m machine.Machine) {
	var units []string
	// hasUnits returns false if the unit files cannot be examined. The processes are then only stopped by signals.
	if m.Main && hasUnits() {
		units = []string{"holt@agent.service", "holt@server.service"}
	}
	items := slices.Clone(units)
	for _, r := range m.Roles() {
		if r.PID != 0 {
			items = append(items, fmt.Sprintf("holt %s, process %d", r.Name, r.PID))
		} else {
			items = append(items, fmt.Sprintf("holt %s, if it starts during the reset", r.Name))
		}
	}
	p.add("Stop", items, func(ctx context.Context) error {
		if len(units) > 0 {
			if err := systemctl(ctx, append([]string{"disable", "--now"}, units...)...); err != nil {
				return err
			}
			_ = systemctl(ctx, append([]string{"reset-failed"}, units...)...) // fails for a unit that has not failed
		}
		for _, r := range m.Roles() { // the server comes first, because it restarts its agent
			if err := stop(ctx, r); err != nil {
				return err
			}
		}
		return nil
	})
}

func planShutdown(p *plan, r machine.Role) {
	if r.PID == 0 {
		return
	}
	p.add("Stop within their grace period", []string{"all pods that are left"}, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		_ = shutdown.Ask(ctx, r.Settings["run-dir"]) // if this fails, a later step kills the pods
		return nil
	})
}

// stop terminates the role's processes, and waits until the lock of its data directory is free. machine.PIDs misses a process
// that it cannot read in /proc, but the wait fails if that process holds the lock.
func stop(ctx context.Context, r machine.Role) error {
	ended := func(context.Context) error {
		if pids := machine.PIDs(r.Name); len(pids) > 0 {
			return fmt.Errorf("holt %s is still running as process %d: stop the service that starts it", r.Name, pids[0])
		}
		return nil
	}
	var err error
	for _, signal := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} {
		for _, pid := range machine.PIDs(r.Name) {
			_ = unix.Kill(pid, signal) // it may have exited already
		}
		// If SIGTERM times out, the next round sends SIGKILL. Only the last round's error is returned.
		err = retry(ctx, stopTimeout, ended)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return err
	}
	return retry(ctx, 10*time.Second, func(context.Context) error { return tryLock(r) })
}

// planPods adds the step that kills all containers and shims. Other cgroups below the agent's root stay.
// A cgroup that cannot be examined counts as missing, and gets no step.
func planPods(p *plan, r machine.Role) error {
	root := r.Settings["cgroup-root"]
	hierarchies, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup", "cgroup2"))
	if err != nil || root == "" {
		return err
	}
	exists := func(path string) bool {
		return slices.ContainsFunc(hierarchies, func(h *mountinfo.Info) bool { return machine.Exists(filepath.Join(h.Mountpoint, path)) })
	}
	if sites := agent.SitesCgroup(root); exists(sites) { // left behind if the agent was killed
		p.add("Remove the cgroup of sites", []string{sites}, func(ctx context.Context) error { return removeGroup(ctx, sites) })
	}
	if !exists(root) {
		return nil
	}
	parents := []string{filepath.Join(root, oci.BurstableGroup), filepath.Join(root, oci.BestEffortGroup), root}
	groups, err := podGroups(r, parents) // only for the count in the plan
	if err != nil {
		return err
	}
	parents = slices.Insert(parents, 0, filepath.Join(root, oci.ShimsGroup)) // shims die first, and do not count as pods
	p.add("Kill containers and shims", []string{fmt.Sprintf("cgroup %s (pods: %d)", root, len(groups))}, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		groups, err := podGroups(r, parents)
		// Send the kill before calling AbandonFrozen. It unblocks the pods' pending writes, and a pod that is still running
		// would take those for committed.
		for _, g := range groups {
			err = errors.Join(err, g.SendKill())
		}
		// Skip AbandonFrozen if any pod may have been missed. Each cgroup is still tried below, and all errors are
		// returned.
		if err == nil {
			err = drbd.AbandonFrozen(r.Path(""))
		}
		for _, g := range groups {
			err = errors.Join(err, killAndRemove(ctx, g))
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w; if the processes are stuck waiting for an NFS server or a disk, repair that storage or reboot", err)
		}
		if root == agent.DefaultCgroupRoot {
			parents = append(parents, filepath.Dir(root))
		}
		for _, h := range hierarchies {
			for _, parent := range parents {
				_ = unix.Rmdir(filepath.Join(h.Mountpoint, parent)) // fails if others use the cgroup
			}
		}
		return err
	})
	return nil
}

func removeGroup(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	g, err := cgroup.Open(path)
	if err != nil {
		return err
	}
	return killAndRemove(ctx, g)
}

func killAndRemove(ctx context.Context, g *cgroup.Group) error {
	if err := g.Kill(ctx); err != nil {
		return err
	}
	return g.Remove(ctx)
}

// podGroups returns the pods' cgroups below the parents. A cgroup with an unusual name is left out unless its pod directory
// can be found.
func podGroups(r machine.Role, parents []string) ([]*cgroup.Group, error) {
	var groups []*cgroup.Group
	ofPod := regexp.MustCompile(`^pod[0-9a-f-]{16,}$`)
	for _, path := range parents {
		parent, err := cgroup.Open(path)
		if err != nil {
			return nil, err
		}
		names, err := parent.Children()
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			uid, ok := strings.CutPrefix(name, "pod") // a static pod may choose its UID
			hasPodDir := ok && uid != "" && machine.Exists(r.Path("pods/"+uid))
			ofShim := filepath.Base(path) == oci.ShimsGroup && strings.HasPrefix(name, oci.ShimPrefix)
			if ofPod.MatchString(name) || hasPodDir || ofShim {
				groups = append(groups, parent.Child(name))
			}
		}
	}
	return groups, nil
}
