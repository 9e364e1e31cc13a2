//go:build linux && cgo

package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/linux/thread"
)

// namespaces lists the namespaces that a pod's containers share, by their names in /proc.
var namespaces = []string{"net", "ipc", "uts"}

// userNamespace is shared as well, if the pod has one.
const userNamespace = "user"

// namespacePath is where a shared namespace is pinned.
func namespacePath(dir, name string) string {
	return filepath.Join(dir, protocol.NamespaceIn, name)
}

// Ahead holds the namespaces that most pods need, on a dedicated thread. The kernel is slow to create namespaces, so the
// shim does that before it has a pod.
type Ahead struct {
	thread *thread.Thread
	err    error

	filtered *thread.Thread // for the Supervisor
}

// Prepare creates the namespaces, and does the other setup that is the same for every pod. Serve uses the result for its
// pod. If Serve is never called, it is released when the process exits. A failure to create the namespaces is kept in the
// result's err field, and createNamespaces then creates fresh ones. The other steps only save time, so their failures are
// ignored.
func Prepare() *Ahead {
	warmUp()
	a := &Ahead{thread: newThread(), filtered: newFilteredThread()}
	a.thread.Do(func() {
		a.err = enterNamespaces(protocol.Pod{}, 0)
		if a.err == nil {
			a.err = bringUpLoopback()
		}
	})
	return a
}

// warmUp triggers the one-time initialization of libraries. It ignores errors, because they recur on real use.
func warmUp() {
	// The JSON library analyzes each type on first use, which takes longer than the encoding itself.
	_, _ = json.Marshal([]any{configs.Config{}, specs.Spec{}, libcontainer.State{}, protocol.Pod{}, protocol.Container{}, protocol.State{}})
	// libcontainer keeps the cgroup root open after first use. It must be opened in the host's mount namespace.
	_, _ = cgroups.ReadFile("/sys/fs/cgroup", "cgroup.procs")
	// Finding the hierarchies reads the mount table, which grows with every pod on the node.
	_, _ = cgroup.Open("/any")
	_, _ = manager.New(&cgroups.Cgroup{Path: "/any", Resources: &cgroups.Resources{}})
}

// createNamespaces sets up the pod's namespaces and pins them in dir. It uses the prepared ones if they suit the pod. Their
// thread exits here, and the pins keep them alive. first is the PID of a process that was started in the namespaces, or 0.
// If it fails, the caller must call unpinNamespaces.
func createNamespaces(dir string, pod protocol.Pod, ahead *Ahead, first int) (err error) {
	if err := os.MkdirAll(filepath.Join(dir, protocol.NamespaceIn), 0o700); err != nil {
		return err
	}
	defer ahead.thread.End()
	if ahead.err == nil && !pod.HostNetwork && !pod.HostIPC && pod.Users == nil {
		ahead.thread.Do(func() { err = setUpNamespaces(dir, pod, first) })
		return err
	}
	own := newThread()
	defer own.End()
	own.Do(func() {
		err = enterNamespaces(pod, first)
		if err == nil {
			err = setUpNamespaces(dir, pod, first)
		}
	})
	return err
}

// setUpNamespaces configures and pins the namespaces. The calling thread must be in them. If it fails, the pins that
// already exist stay until unpinNamespaces is called.
func setUpNamespaces(dir string, pod protocol.Pod, first int) error {
	if pod.Hostname != "" {
		if err := unix.Sethostname([]byte(pod.Hostname)); err != nil {
			return fmt.Errorf("set hostname %q: %w", pod.Hostname, err)
		}
	}
	if !pod.HostNetwork {
		if err := bringUpLoopback(); err != nil {
			return err
		}
		if err := setDefaultSysctls(pod); err != nil {
			return err
		}
	}
	for name, value := range pod.Sysctls {
		if err := setSysctl(pod, name, value); err != nil {
			return err
		}
	}
	const own = "/proc/thread-self/ns/"
	if err := pin(own+"net", namespacePath(dir, "net")); err != nil {
		return err
	}
	for _, name := range []string{"ipc", "uts"} {
		if err := hold(own+name, namespacePath(dir, name)); err != nil {
			return err
		}
	}
	if pod.Users == nil {
		return nil
	}
	return pin(fmt.Sprintf("/proc/%d/ns/%s", first, userNamespace), namespacePath(dir, userNamespace))
}

// enterNamespaces puts the current thread into the pod's namespaces. If it fails, the thread may be in some of them, and
// must not be reused.
func enterNamespaces(pod protocol.Pod, first int) error {
	if pod.Users != nil {
		for _, name := range namespaces {
			if err := join(fmt.Sprintf("/proc/%d/ns/%s", first, name)); err != nil {
				return err
			}
		}
		return nil
	}
	flags := unix.CLONE_NEWUTS
	if !pod.HostNetwork {
		flags |= unix.CLONE_NEWNET
	}
	if !pod.HostIPC {
		flags |= unix.CLONE_NEWIPC
	}
	if err := unix.Unshare(flags); err != nil {
		return fmt.Errorf("create the pod's namespaces: %w", err)
	}
	return nil
}

func bringUpLoopback() error {
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		return fmt.Errorf("bring up lo: %w", err)
	}
	return nil
}

// setDefaultSysctls lets every user of the pod listen on low ports and ping, as containerd does. The pod's own sysctls are
// set afterwards, so they win.
func setDefaultSysctls(pod protocol.Pod) error {
	groups := "0 2147483647"
	if u := pod.Users; u != nil { // the kernel reads the numbers in the writer's user namespace
		groups = fmt.Sprintf("%d %d", u.First, u.First+u.Count-1)
	}
	// EINVAL means that the node itself runs in a user namespace, which lacks some of these groups.
	if err := setSysctl(pod, "net.ipv4.ping_group_range", groups); err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	return setSysctl(pod, "net.ipv4.ip_unprivileged_port_start", "0")
}

// setSysctl sets a kernel parameter in the current thread's namespaces. It rejects parameters that would affect the host,
// as in CVE-2022-0811.
func setSysctl(pod protocol.Pod, name, value string) error {
	path := strings.Map(sysctlPathRune, name)
	ipc := strings.HasPrefix(path, "kernel/shm") || strings.HasPrefix(path, "kernel/msg") ||
		path == "kernel/sem" || strings.HasPrefix(path, "fs/mqueue/")
	net := strings.HasPrefix(path, "net/")
	isCleanPath := filepath.IsLocal(path) && filepath.Clean(path) == path
	inPodNamespace := (ipc && !pod.HostIPC) || (net && !pod.HostNetwork)
	if !isCleanPath || !inPodNamespace {
		return fmt.Errorf("sysctl %q does not belong to a namespace of this pod", name)
	}
	if strings.ContainsAny(value, "\n\x00") {
		return fmt.Errorf("sysctl %q: value %q contains a newline or a NUL byte", name, value)
	}
	f, err := os.OpenFile(filepath.Join("/proc/sys", path), os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("sysctl %q: %w", name, err)
	}
	_, err = f.WriteString(value)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("sysctl %q: %w", name, err)
	}
	return nil
}

// sysctlPathRune maps a sysctl's name to its path. Dots become slashes, and a slash stands for a dot in the file name.
func sysctlPathRune(r rune) rune {
	switch r {
	case '.':
		return '/'
	case '/':
		return '.'
	}
	return r
}

// pin bind-mounts a namespace on a new file. If the mount fails, the file stays until unpinNamespaces removes it.
func pin(from, to string) error {
	f, err := os.OpenFile(to, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	f.Close()
	if err := unix.Mount(from, to, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("pin %s: %w", to, err)
	}
	return nil
}

// hold keeps a namespace open until the shim exits, and creates a symlink to the descriptor. It is for namespaces that only
// the shim's children enter. A mount would slow the start of each later container, which copies and reads the node's mount
// table. The descriptor also stays open if the link cannot be created, because the shim then exits.
func hold(from, link string) error {
	fd, err := unix.Open(from, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: from, Err: err}
	}
	return os.Symlink(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), link)
}

// unpinNamespaces releases the namespaces. It is idempotent.
func unpinNamespaces(dir string) error {
	for _, name := range append([]string{userNamespace}, namespaces...) {
		path := namespacePath(dir, name)
		err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("unpin %s: %w", path, err)
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
