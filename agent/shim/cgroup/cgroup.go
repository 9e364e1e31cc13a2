package cgroup

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// mount is one mounted hierarchy.
type mount struct {
	dir         string
	v2          bool
	controllers []string // v1 only
}

func (m mount) has(controller string) bool { return slices.Contains(m.controllers, controller) }

// Group is one control group, in every hierarchy that is mounted.
type Group struct {
	path   string
	mounts []mount
}

// Open returns the group at path, which need not exist yet. The path must be absolute and clean. The root is rejected,
// because calling Kill on it would kill every process on the host.
func Open(path string) (*Group, error) {
	if !filepath.IsAbs(path) || filepath.Clean(path) != path || path == "/" {
		return nil, fmt.Errorf("cgroup: path %q must be absolute, clean and below the root", path)
	}
	mounts, err := mounted()
	if err != nil {
		return nil, err
	}
	return &Group{path: path, mounts: mounts}, nil
}

// cachedMounts caches the hierarchies. They do not change while the machine runs, and finding them means reading the mount
// table, which grows with every pod.
var cachedMounts atomic.Pointer[[]mount]

// mounted returns the hierarchies. It caches only a success, so the next call repeats a failed read.
func mounted() ([]mount, error) {
	if all := cachedMounts.Load(); all != nil {
		return *all, nil
	}
	all, err := findMounts()
	if err == nil {
		cachedMounts.Store(&all)
	}
	return all, err
}

// findMounts reads the hierarchies from this process's mount table, without duplicates. It stops as soon as it has all the
// hierarchies that the kernel lists for this process, which is usually before it reaches the pods' mounts.
func findMounts() ([]mount, error) {
	own, err := kernelfile.Read("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	hierarchies := strings.Count(string(own), "\n")
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var out []mount
	seen := map[string]bool{} // by device: a hierarchy may be mounted twice
	lines := bufio.NewScanner(f)
	for len(out) < hierarchies && lines.Scan() {
		m, dev, ok := parseMount(lines.Text())
		if ok && !seen[dev] {
			seen[dev] = true
			out = append(out, m)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("cgroup: read mountinfo: %w", err)
	}
	if len(out) == 0 {
		return nil, errors.New("cgroup: no hierarchy is mounted; mount cgroup2 on /sys/fs/cgroup")
	}
	return out, nil
}

// parseMount reads one line of mountinfo (proc_pid_mountinfo(5)).
func parseMount(line string) (m mount, dev string, ok bool) {
	head, tail, found := strings.Cut(line, " - ")
	before := strings.Fields(head)
	after := strings.Fields(tail)
	if !found || len(before) < 6 || len(after) < 3 {
		return mount{}, "", false
	}
	m.dir = before[4]
	switch after[0] {
	case "cgroup2":
		m.v2 = true
	case "cgroup":
		m.controllers = strings.Split(after[2], ",")
	default:
		return mount{}, "", false
	}
	return m, before[2], true
}

// Path is the group's path below each hierarchy's root.
func (g *Group) Path() string { return g.path }

// Child returns a group directly below this one.
func (g *Group) Child(name string) *Group {
	return &Group{path: filepath.Join(g.path, name), mounts: g.mounts}
}

// dir is the group's directory in one hierarchy.
func (g *Group) dir(m mount) string { return filepath.Join(m.dir, g.path) }

// dirOf returns the directory that holds a controller's files, and whether it is in the v2 hierarchy.
func (g *Group) dirOf(controller string) (dir string, v2, ok bool) {
	for _, m := range g.mounts {
		if m.has(controller) {
			return g.dir(m), false, true
		}
	}
	for _, m := range g.mounts {
		if m.v2 {
			return g.dir(m), true, true
		}
	}
	return "", false, false
}

// Add creates the group and moves a process into it, in every hierarchy except cpuset. A new v1 cpuset group accepts no
// process until its cpus and mems are set, and the other hierarchies are enough to find the process. If it fails, the
// process stays in the hierarchies that it has already joined.
func (g *Group) Add(pid int) error {
	for _, m := range g.mounts {
		if m.has("cpuset") {
			continue
		}
		dir := g.dir(m)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("cgroup: create %s: %w", g.path, err)
		}
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0); err != nil {
			return fmt.Errorf("cgroup: join %s: %w", g.path, err)
		}
	}
	return nil
}

// Processes lists the processes of the group and of all groups below it, sorted. After an error, the list contains only the
// processes found so far.
func (g *Group) Processes() ([]int, error) {
	var all []int
	err := g.walk(func(_ mount, dir string) error {
		pids, err := readProcs(dir)
		all = append(all, pids...)
		return err
	})
	slices.Sort(all)
	return slices.Compact(all), err
}

// walk calls do for each directory of the group, a parent before its children.
func (g *Group) walk(do func(m mount, dir string) error) error {
	for _, m := range g.mounts {
		if err := visit(m, g.dir(m), do); err != nil {
			return fmt.Errorf("cgroup: %s: %w", g.path, err)
		}
	}
	return nil
}

// visit calls do for a directory and its subdirectories. A group has dozens of files, so visit lists them only if the link
// count shows that there is a subdirectory: each one adds a link to the usual two. A group that has disappeared is skipped
// without an error.
func visit(m mount, dir string, do func(m mount, dir string) error) error {
	var info unix.Stat_t
	if err := unix.Lstat(dir, &info); err != nil {
		return ignoreGone(err)
	}
	if err := do(m, dir); err != nil || info.Nlink == 2 {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return ignoreGone(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := visit(m, filepath.Join(dir, e.Name()), do); err != nil {
				return err
			}
		}
	}
	return nil
}

// ignoreGone returns nil for errors that mean that the group does not exist or was just removed.
func ignoreGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// readProcs lists the processes of one group. A group that has disappeared has no processes, and is not an error.
func readProcs(dir string) ([]int, error) {
	data, err := kernelfile.Read(filepath.Join(dir, "cgroup.procs"))
	if errors.Is(err, unix.EOPNOTSUPP) { // a threaded group lists only threads
		data, err = kernelfile.Read(filepath.Join(dir, "cgroup.threads"))
	}
	if err != nil {
		return nil, ignoreGone(err)
	}
	var pids []int
	for word := range strings.FieldsSeq(string(data)) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("cgroup.procs: %w", err)
		}
		if pid > 0 { // 0 is a process that this PID namespace cannot see
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// Make creates the group in the controller's v1 hierarchy, or else in the v2 hierarchy.
func (g *Group) Make(controller string) error {
	dir, _, ok := g.dirOf(controller)
	if !ok {
		return fmt.Errorf("cgroup: create %s: there is no %s controller", g.path, controller)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("cgroup: create %s: %w", g.path, err)
	}
	return nil
}
