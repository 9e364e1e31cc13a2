package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/sleep"
)

// cgroupTop is the parent of all clusters' cgroups.
const cgroupTop = "holt"

// mainCgroup holds a host's holt process. In cgroup v2, a cgroup can have either processes or children with controllers, so
// this one is a leaf and the pods' cgroups are its siblings.
const mainCgroup = "main"

// hierarchy is one mounted tree of cgroups.
type hierarchy struct {
	mount   string
	v2      bool
	cpuset  bool // v1 with the cpuset controller, where a new cgroup starts without any CPUs
	freezer bool // v1 with the freezer controller
}

// cgroups are all hierarchies of the machine: several of version 1, one of version 2, or both together.
type cgroups []hierarchy

func findCgroups() (cgroups, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup", "cgroup2"))
	if err != nil {
		return nil, fmt.Errorf("listing mounts: %w", err)
	}
	var found cgroups
	seen := map[string]bool{}
	for _, m := range mounts {
		device := fmt.Sprintf("%d:%d", m.Major, m.Minor)
		if seen[device] {
			continue
		}
		seen[device] = true
		options := strings.Split(m.VFSOptions, ",")
		found = append(found, hierarchy{
			mount:   m.Mountpoint,
			v2:      m.FSType == "cgroup2",
			cpuset:  m.FSType == "cgroup" && slices.Contains(options, "cpuset"),
			freezer: m.FSType == "cgroup" && slices.Contains(options, "freezer"),
		})
	}
	if _, err := found.freezer(); err != nil {
		return nil, err
	}
	return found, nil
}

// freezer returns the hierarchy that can freeze processes: the v1 freezer if it is mounted, and otherwise v2.
func (c cgroups) freezer() (hierarchy, error) {
	for _, h := range c {
		if h.freezer {
			return h, nil
		}
	}
	for _, h := range c {
		if h.v2 {
			return h, nil
		}
	}
	return hierarchy{}, errors.New("no cgroup freezer is mounted: mount cgroup2 on /sys/fs/cgroup")
}

// make creates a cgroup and its parents in every hierarchy. In v2, each parent enables all controllers for its children. If
// it fails, the cgroups that it has created stay until remove is called.
func (c cgroups) make(path string) error {
	for _, h := range c {
		dir := h.mount
		for part := range strings.SplitSeq(path, "/") {
			if h.v2 {
				// This ignores errors. The agent reports a missing controller when it needs one.
				h.delegate(dir)
			}
			dir = filepath.Join(dir, part)
			if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
				return fmt.Errorf("creating the cgroup %s: %w", dir, err)
			}
			if h.cpuset {
				if err := inheritCpuset(dir); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// delegate offers every controller to the children of a version 2 cgroup. It is a best effort: a controller can be
// held back by the parent's manager. The agent reports a missing controller when it needs one.
func (h hierarchy) delegate(dir string) {
	available, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		return
	}
	for _, name := range strings.Fields(string(available)) {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+name), 0)
	}
}

// setCPUWeight gives a cgroup a multiple of the default CPU weight. It ignores errors, because most hierarchies do not have
// the CPU controller.
func (c cgroups) setCPUWeight(path string, times int) {
	for _, h := range c {
		file := "cpu.shares"
		defaultWeight := 1024
		if h.v2 {
			file = "cpu.weight"
			defaultWeight = 100
		}
		const maxTimes = 100 // the most that v2 allows
		weight := defaultWeight * min(times, maxTimes)
		_ = os.WriteFile(filepath.Join(h.mount, path, file), []byte(strconv.Itoa(weight)), 0)
	}
}

func inheritCpuset(dir string) error {
	for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
		own, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(own)) != "" {
			continue
		}
		parents, err := os.ReadFile(filepath.Join(filepath.Dir(dir), file))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, file), parents, 0); err != nil {
			return fmt.Errorf("setting %s of the cgroup %s: %w", file, dir, err)
		}
	}
	return nil
}

// enter moves the calling thread, which must be disposable, into path in all v1 hierarchies. Cgroup v2 can move only whole
// processes, so enter returns the open v2 directory for the caller to start its child in. That file is nil without v2. After
// an error, the caller must still close the file if it is not nil.
func (c cgroups) enter(path string) (cgroupDir *os.File, err error) {
	tid := []byte(strconv.Itoa(unix.Gettid()))
	for _, h := range c {
		dir := filepath.Join(h.mount, path)
		if h.v2 {
			cgroupDir, err = os.Open(dir)
		} else {
			err = os.WriteFile(filepath.Join(dir, "tasks"), tid, 0)
		}
		if err != nil {
			return cgroupDir, fmt.Errorf("entering the cgroup %s: %w", dir, err)
		}
	}
	return cgroupDir, nil
}

// pids lists the processes at and below path in any hierarchy, but never the calling one.
func (c cgroups) pids(path string) ([]int, error) {
	var pids []int
	for _, h := range c {
		members, err := h.members(path)
		if err != nil {
			return nil, err
		}
		for _, group := range members {
			pids = append(pids, group...)
		}
	}
	slices.Sort(pids)
	return slices.DeleteFunc(slices.Compact(pids), func(pid int) bool { return pid == os.Getpid() }), nil
}

// members lists the processes of each cgroup at and below path, by the cgroup's directory. A cgroup that is removed in the
// meantime is listed without processes.
func (h hierarchy) members(path string) (map[string][]int, error) {
	dirs, err := h.subtree(path)
	if err != nil {
		return nil, err
	}
	members := map[string][]int{}
	for _, dir := range dirs {
		data, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		if err != nil && !isGone(err) {
			return nil, err
		}
		members[dir] = nil
		for _, field := range strings.Fields(string(data)) {
			if pid, err := strconv.Atoi(field); err == nil {
				members[dir] = append(members[dir], pid)
			}
		}
	}
	return members, nil
}

// subtree lists the directory of path and all directories below it, parents first. It is empty if path does not exist.
func (h hierarchy) subtree(path string) ([]string, error) {
	var dirs []string
	err := filepath.WalkDir(filepath.Join(h.mount, path), func(dir string, entry fs.DirEntry, err error) error {
		if isGone(err) {
			return nil
		}
		if err == nil && entry.IsDir() {
			dirs = append(dirs, dir)
		}
		return err
	})
	return dirs, err
}

// isGone reports whether err means that a cgroup has been removed. Reading a file that was already open gives ENODEV.
func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENODEV) }

// freezeAttemptTimeout is how long the freezer of cgroup v1 gets before freeze starts over.
const freezeAttemptTimeout = 2 * time.Second

// freeze stops every process at and below path; it returns when all are frozen. After an error, some may be frozen, and the
// caller must thaw them.
func (c cgroups) freeze(ctx context.Context, path string) error {
	h, err := c.freezer()
	if err != nil {
		return err
	}
	dir := filepath.Join(h.mount, path)
	if err := h.writeFrozen(dir, true); err != nil {
		return fmt.Errorf("freezing %s: %w", path, err)
	}
	attemptBegan := time.Now()
	err = poll(ctx, func() (bool, error) {
		frozen, err := h.isFrozen(dir)
		if frozen || err != nil || h.v2 || time.Since(attemptBegan) < freezeAttemptTimeout {
			return frozen, err
		}
		// Cgroup v1 stays in FREEZING forever if a process waits in the kernel for a frozen one, for example during an exec.
		attemptBegan = time.Now()
		return false, h.refreeze(ctx, dir)
	})
	if err != nil {
		return fmt.Errorf("waiting for %s to be frozen: %w", path, err)
	}
	return nil
}

func (h hierarchy) isFrozen(dir string) (bool, error) {
	if !h.v2 {
		state, err := os.ReadFile(filepath.Join(dir, "freezer.state"))
		return strings.TrimSpace(string(state)) == "FROZEN", err
	}
	events, err := os.ReadFile(filepath.Join(dir, "cgroup.events"))
	return slices.Contains(strings.Split(string(events), "\n"), "frozen 1"), err
}

// refreeze lets the processes run for a moment, and then asks the kernel to freeze them again.
func (h hierarchy) refreeze(ctx context.Context, dir string) error {
	if err := h.writeFrozen(dir, false); err != nil {
		return err
	}
	sleep.For(ctx, pollInterval)
	return h.writeFrozen(dir, true)
}

// thaw resumes the processes at path. If deep is set, it also thaws the cgroups below path that were frozen individually.
func (c cgroups) thaw(path string, deep bool) error {
	h, err := c.freezer()
	if err != nil {
		return err
	}
	dirs := []string{filepath.Join(h.mount, path)}
	if deep {
		if dirs, err = h.subtree(path); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if err := h.writeFrozen(dir, false); err != nil && !isGone(err) {
			return fmt.Errorf("thawing %s: %w", path, err)
		}
	}
	return nil
}

func (h hierarchy) writeFrozen(dir string, frozen bool) error {
	file := "freezer.state"
	value := "THAWED"
	if frozen {
		value = "FROZEN"
	}
	if h.v2 {
		file = "cgroup.freeze"
		value = "0"
		if frozen {
			value = "1"
		}
	}
	// Avoid O_CREATE: with it, a cgroup that has been removed gives a permission error.
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// frozen reports whether path itself was frozen, regardless of its parent. It returns false if the state cannot be read, as
// for a cgroup that does not exist.
func (c cgroups) frozen(path string) bool {
	h, err := c.freezer()
	if err != nil {
		return false
	}
	file := "freezer.self_freezing"
	if h.v2 {
		file = "cgroup.freeze"
	}
	state, err := os.ReadFile(filepath.Join(h.mount, path, file))
	return err == nil && strings.TrimSpace(string(state)) == "1"
}

// kill kills every process at and below path. It freezes them first, so that none of them sees another one die.
func (c cgroups) kill(ctx context.Context, path string) error {
	freezing, cancel := context.WithTimeout(ctx, 5*time.Second)
	// A process in an uninterruptible wait cannot be frozen; it is killed all the same.
	_ = c.freeze(freezing, path)
	cancel()
	err := poll(ctx, func() (bool, error) {
		pids, err := c.pids(path)
		if err != nil {
			return false, err
		}
		for _, pid := range pids {
			if err := killMember(pid, path); err != nil {
				return false, fmt.Errorf("killing process %d: %w", pid, err)
			}
		}
		// In v1, a frozen process dies only when it is thawed. It then handles SIGKILL before running any more code.
		return len(pids) == 0, c.thaw(path, true)
	})
	if err != nil {
		return fmt.Errorf("killing all processes of %s: %w", path, err)
	}
	return nil
}

// killMember kills a process of the cgroup. The PID may have been reused since it was listed, so killMember opens a pidfd
// and then checks the process's cgroup again. A process that has already exited is not an error.
func killMember(pid int, path string) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
		var groups []byte
		groups, err = os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
		if err == nil && strings.Contains(string(groups), "/"+path) {
			err = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		}
	}
	if errors.Is(err, unix.ESRCH) || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// remove removes path and all cgroups below it, which must have no process left.
func (c cgroups) remove(ctx context.Context, path string) error {
	for _, h := range c {
		dirs, err := h.subtree(path)
		if err != nil {
			return err
		}
		for _, dir := range slices.Backward(dirs) {
			// A cgroup stays busy for a moment after its last process was reaped.
			err := poll(ctx, func() (bool, error) {
				err := unix.Rmdir(dir)
				if errors.Is(err, unix.EBUSY) {
					return false, nil
				}
				if errors.Is(err, unix.ENOENT) {
					err = nil
				}
				return true, err
			})
			if err != nil {
				return fmt.Errorf("removing the cgroup %s: %w", dir, err)
			}
		}
	}
	return nil
}

// removeTop removes the parent of all clusters' cgroups if it has no child left.
// Rmdir fails while there are children, so its error is ignored.
func (c cgroups) removeTop() {
	for _, h := range c {
		_ = unix.Rmdir(filepath.Join(h.mount, cgroupTop))
	}
}
