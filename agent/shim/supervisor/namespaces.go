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
)

// namespaces that the containers of a pod share, by their names in /proc.
var namespaces = []string{"net", "ipc", "uts"}

// userNamespace is shared as well, if the pod has one.
const userNamespace = "user"

// namespacePath is where a shared namespace is pinned.
func namespacePath(dir, name string) string {
	return filepath.Join(dir, protocol.NamespaceIn, name)
}

// Ahead are namespaces as most pods have them, on a thread of their own. The kernel takes its time to make them, which is
// well spent before there is a pod.
type Ahead struct {
	thread *thread
	err    error

	filtered *thread // for the Supervisor
}

// Prepare makes them, and whatever else is the same for every pod. They go with the process, or to the pod of Serve.
func Prepare() *Ahead {
	warmUp()
	a := &Ahead{thread: newThread(), filtered: newFilteredThread()}
	a.thread.do(func() {
		a.err = enterNamespaces(protocol.Pod{}, 0)
		if a.err == nil {
			a.err = raiseLoopback()
		}
	})
	return a
}

// warmUp does once what libraries do when they are first used. Errors come again when it matters.
func warmUp() {
	// The JSON library looks at a type when it first meets it, which takes longer than the work itself.
	_, _ = json.Marshal([]any{configs.Config{}, specs.Spec{}, libcontainer.State{}, protocol.Pod{}, protocol.Container{}, protocol.State{}})
	// libcontainer keeps the folder open that it finds the groups in; it is to be that of the machine's mounts.
	_, _ = cgroups.ReadFile("/sys/fs/cgroup", "cgroup.procs")
	// Finding the hierarchies reads the table of mounts, which has some lines for each pod of the node.
	_, _ = cgroup.Open("/any")
	_, _ = manager.New(&cgroups.Cgroup{Path: "/any", Resources: &cgroups.Resources{}})
}

// makeNamespaces sets up the pod's namespaces, those made ahead if they do, and pins them in dir. Their thread ends here;
// the pins keep them alive. first is a process that was started in them, or 0.
func makeNamespaces(dir string, pod protocol.Pod, ahead *Ahead, first int) (err error) {
	if err := os.MkdirAll(filepath.Join(dir, protocol.NamespaceIn), 0o700); err != nil {
		return err
	}
	defer ahead.thread.end()
	if ahead.err == nil && !pod.HostNetwork && !pod.HostIPC && pod.Users == nil {
		ahead.thread.do(func() { err = setUpNamespaces(dir, pod, first) })
		return err
	}
	own := newThread()
	defer own.end()
	own.do(func() {
		err = enterNamespaces(pod, first)
		if err == nil {
			err = setUpNamespaces(dir, pod, first)
		}
	})
	return err
}

// setUpNamespaces is called on a thread that is in them.
func setUpNamespaces(dir string, pod protocol.Pod, first int) error {
	if pod.Hostname != "" {
		if err := unix.Sethostname([]byte(pod.Hostname)); err != nil {
			return fmt.Errorf("set hostname %q: %w", pod.Hostname, err)
		}
	}
	if !pod.HostNetwork {
		if err := errors.Join(raiseLoopback(), setDefaultSysctls(pod)); err != nil {
			return err
		}
	}
	for name, value := range pod.Sysctls {
		if err := setSysctl(pod, name, value); err != nil {
			return err
		}
	}
	const own = "/proc/thread-self/ns/"
	err := errors.Join(pin(own+"net", namespacePath(dir, "net")),
		hold(own+"ipc", namespacePath(dir, "ipc")), hold(own+"uts", namespacePath(dir, "uts")))
	if err != nil || pod.Users == nil {
		return err
	}
	return pin(fmt.Sprintf("/proc/%d/ns/%s", first, userNamespace), namespacePath(dir, userNamespace))
}

// enterNamespaces puts the current thread into the pod's namespaces.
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
		return fmt.Errorf("make the pod's namespaces: %w", err)
	}
	return nil
}

func raiseLoopback() error {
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

// setSysctl sets one kernel parameter of the current thread's namespaces, and
// refuses those that would reach the host (as CVE-2022-0811 did).
func setSysctl(pod protocol.Pod, name, value string) error {
	path := strings.Map(dotted, name)
	ipc := strings.HasPrefix(path, "kernel/shm") || strings.HasPrefix(path, "kernel/msg") ||
		path == "kernel/sem" || strings.HasPrefix(path, "fs/mqueue/")
	net := strings.HasPrefix(path, "net/")
	if !filepath.IsLocal(path) || filepath.Clean(path) != path ||
		!(ipc && !pod.HostIPC || net && !pod.HostNetwork) {
		return fmt.Errorf("sysctl %q does not belong to a namespace of this pod", name)
	}
	if strings.ContainsAny(value, "\n\x00") {
		return fmt.Errorf("sysctl %q: value %q has a line end", name, value)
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

// dotted turns the name of a kernel parameter into its path: a slash in it is a dot of the file's name.
func dotted(r rune) rune {
	switch r {
	case '.':
		return '/'
	case '/':
		return '.'
	}
	return r
}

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

// hold keeps a namespace open until the shim ends, and makes a link to the descriptor. It is for namespaces that only the shim's
// children enter. A mount would slow the start of each later container, which copies and reads the node's mount table.
func hold(from, link string) error {
	fd, err := unix.Open(from, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: from, Err: err}
	}
	return os.Symlink(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), link)
}

// unpinNamespaces lets the namespaces go. It can be repeated.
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
