package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/peers/side"
)

// machine is a set of new namespaces with empty /run, /var/lib and /var/log, and without a way to any other host. Its processes,
// mounts and links end with its first process.
type machine struct {
	Dir    string // a folder on the disk
	Cgroup string
}

// run runs this program in the machine, with more variables in its environment, and returns its output. The program calls boot.
func (m machine) run(ctx context.Context, env ...string) (output []byte, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	group, err := cgroup.Open(m.Cgroup)
	if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		err = errors.Join(err, group.Kill(ctx), group.Remove(ctx))
	}()
	inAll, err := manager.New(&cgroups.Cgroup{Path: m.Cgroup, Resources: &cgroups.Resources{SkipDevices: true}})
	if err == nil {
		err = inAll.Apply(-1)
	}
	if err != nil {
		return nil, fmt.Errorf("make the cgroup %s, which needs root: %w", m.Cgroup, err)
	}
	// The shell is the first process, because it collects orphans.
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", `"$@"; exit`, "sh", self}, os.Args[1:]...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL,
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC, Unshareflags: unix.CLONE_NEWNS}
	return cmd.Output()
}

// globalSysctls are those that a kubelet sets and that no namespace has. The machine gets copies.
var globalSysctls = []string{"vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops",
	"kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"}

// boot sets the machine up from inside.
func (m machine) boot() error {
	if os.Getppid() != 1 {
		return errors.New("this process is not in a machine of its own")
	}
	if err := errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755")); err != nil {
		return fmt.Errorf("mount /proc and /run: %w", err)
	}
	for _, name := range globalSysctls {
		path := filepath.Join("/proc/sys", name)
		duplicate := filepath.Join(m.Dir, filepath.Base(name))
		value, err := os.ReadFile(path)
		if err := errors.Join(err, os.WriteFile(duplicate, value, 0o600), unix.Mount(duplicate, path, "", unix.MS_BIND, "")); err != nil {
			return fmt.Errorf("cover %s: %w", path, err)
		}
	}
	for _, path := range []string{"/var/log", "/var/lib"} {
		own := filepath.Join(m.Dir, path)
		if err := errors.Join(os.MkdirAll(own, 0o755), unix.Mount(own, path, "", unix.MS_BIND, "")); err != nil {
			return fmt.Errorf("cover %s: %w", path, err)
		}
	}
	if err := unix.Mount("", "/", "", unix.MS_SHARED|unix.MS_REC, ""); err != nil { // as systemd does
		return fmt.Errorf("share the mounts: %w", err)
	}
	return raiseUplink()
}

// raiseUplink gives the machine an address and a default route, on a cable whose other end is unplugged from everything.
func raiseUplink() error {
	uplink := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "nowhere"}
	if err := netlink.LinkAdd(uplink); err != nil {
		return fmt.Errorf("make the uplink: %w", err)
	}
	links, err := netlink.LinkList()
	for _, link := range links {
		err = errors.Join(err, netlink.LinkSetUp(link))
	}
	own := &net.IPNet{IP: net.ParseIP(side.NodeAddress).To4(), Mask: net.CIDRMask(24, 32)}
	router := own.IP.Mask(own.Mask)
	router[3] = 254
	return errors.Join(err, netlink.AddrAdd(uplink, &netlink.Addr{IPNet: own}), netlink.RouteAdd(&netlink.Route{Gw: router}))
}

// overhead returns the CPU time and the proportional memory of the machine's processes, without the benchmark and the
// containers' commands. The CPU time includes children that have ended. It is called inside the machine.
func overhead() (cpu time.Duration, memory int64, err error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return 0, 0, err
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == 1 || pid == os.Getpid() {
			continue
		}
		stat, statErr := os.ReadFile(filepath.Join("/proc", e.Name(), "stat"))
		own, cpuErr := figures.CPU(pid)
		_, proportional, memoryErr := figures.Memory(pid)
		if errors.Join(statErr, cpuErr, memoryErr) != nil || strings.Contains(string(stat), " (whoami) ") {
			continue // an error means that the process has ended
		}
		children, err := childrenCPU(string(stat))
		if err != nil {
			return 0, 0, fmt.Errorf("process %d: %w", pid, err)
		}
		cpu = cpu + own + children
		memory = memory + proportional
	}
	return cpu, memory, nil
}

// childrenCPU reads cutime and cstime from the text of proc_pid_stat(5).
func childrenCPU(stat string) (time.Duration, error) {
	const (
		cutime = 13
		tick   = 10 * time.Millisecond
	)
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	var user, system time.Duration
	_, err := fmt.Sscan(strings.Join(fields[min(cutime, len(fields)):], " "), &user, &system)
	return (user + system) * tick, err
}
