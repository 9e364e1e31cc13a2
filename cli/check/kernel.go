package check

import (
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/kernel"
)

const releaseFile = "/proc/sys/kernel/osrelease"

func olderThan(release string, major, minor int) bool {
	have := make([]int, 2)
	_, err := fmt.Sscanf(release, "%d.%d", &have[0], &have[1])
	return err == nil && slices.Compare(have, []int{major, minor}) < 0
}

func systemCalls(c *checker) {
	if err := kernel.Check(slog.New(slog.DiscardHandler)); err != nil {
		c.add(Failure, err.Error(), "install a newer kernel, such as that of Debian 12, Ubuntu 22.04 or RHEL 9")
	} else if release := c.read(releaseFile); olderThan(release, 5, 19) {
		c.add(Warning, "Linux "+release+" may not run pods with hostUsers: false", "boot Linux 5.19 or newer if you need such pods")
	}
}

// modules reads the lists of the kernel's package, because probing would load the modules.
func modules(c *checker) {
	dir := "/lib/modules/" + c.read(releaseFile)
	builtin := c.read(dir + "/modules.builtin")
	loadable := c.read(dir + "/modules.dep")
	if builtin == "" || loadable == "" {
		return
	}
	for _, name := range strings.Fields("overlay veth nf_tables nft_tproxy nft_socket nft_fib_inet nft_reject_inet nft_ct nft_masq nft_log nfnetlink_log vxlan") {
		if file := "/" + name + ".ko"; strings.Contains(builtin, file) || strings.Contains(loadable, file) || c.has("/sys/module/"+name) {
			continue
		}
		level := Failure
		if name == "vxlan" || strings.HasSuffix(name, "_log") { // only the overlay and rejecting clients need these
			level = Warning
		}
		c.add(level, "the kernel is missing the module "+name, "install linux-modules-extra or kernel-modules-extra, or a generic kernel")
	}
}

func cgroups(c *checker) {
	var have []string
	for _, mount := range c.rows("/proc/self/mounts", 4) {
		switch options := strings.Split(mount[3], ","); {
		case options[0] != "rw":
		case mount[2] == "cgroup":
			have = append(have, options...)
		case mount[2] == "cgroup2":
			have = append(append(have, "rw"), strings.Fields(c.read(mount[1]+"/cgroup.controllers"))...)
		}
	}
	if len(have) == 0 {
		c.add(Failure, "no writable cgroup hierarchy is mounted", "mount -t cgroup2 none /sys/fs/cgroup")
		return
	}
	for _, name := range []string{"cpu", "memory", "pids"} {
		if !slices.Contains(have, name) {
			c.add(Failure, "the controller "+name+" is missing", enableController(c, name))
		}
	}
}

// enableController returns the remedy for a missing controller. A Raspberry Pi disables the memory controller outside of cmdline.txt.
// Where it has both files, /boot/cmdline.txt has no effect.
func enableController(c *checker, name string) string {
	for _, file := range []string{"/boot/firmware/cmdline.txt", "/boot/cmdline.txt"} {
		if c.has(file) {
			return fmt.Sprintf("add cgroup_enable=%s to the end of the first line of %s, and reboot", name, file)
		}
	}
	return fmt.Sprintf("boot without cgroup_disable=%s; on a Raspberry Pi add cgroup_enable=%[1]s to cmdline.txt", name)
}

func swap(c *checker) {
	if len(c.rows("/proc/swaps", 1)) < 2 {
		return
	}
	if slices.Contains(strings.Fields(c.read("/proc/cmdline")), "swapaccount=0") {
		c.add(Warning, "swap is on but swap accounting is off, so containers may exceed their memory limits", "boot without swapaccount=0, or run swapoff -a")
	}
	if olderThan(c.read(releaseFile), 6, 4) {
		c.add(Warning, "swap is on, and kernels older than 6.4 can write volumes that contain secrets to swap", "encrypt the swap, or run swapoff -a and remove it from /etc/fstab")
	}
}

// limits warns about too little memory and too few inotify instances. It skips a value that it cannot read.
func limits(c *checker) {
	var kib int
	if _, err := fmt.Sscanf(c.read("/proc/meminfo"), "MemTotal: %d", &kib); err == nil && c.server && kib < 900<<10 {
		c.add(Warning, fmt.Sprintf("the machine has only %d MiB of memory, so little is left for pods when it runs a server", kib>>10), "add memory, or lower the agent's system-reserved")
	}
	if n, err := strconv.Atoi(c.read("/proc/sys/fs/inotify/max_user_instances")); err == nil && n < 128 {
		c.add(Warning, fmt.Sprintf("pods that run as the same user ID share only %d inotify instances", n), "sysctl fs.inotify.max_user_instances=1024")
	}
}

func selinux(c *checker) {
	if c.read("/sys/fs/selinux/enforce") != "1" {
		return
	}
	if hasReplicatedCopies(c) {
		c.add(Warning, "SELinux is enforcing, so the replicated volumes on this machine cannot fail over, and a resync may overwrite newer data",
			"run setenforce 0, and set SELINUX=permissive in /etc/selinux/config")
	}
	c.add(Warning, "SELinux is enforcing, but Holt sets no labels, so SELinux does not confine pods, and replicated volumes do not work",
		"if pods fail, look for denials with ausearch -m avc")
}

// hasReplicatedCopies reports whether the agent's data directory is known to contain DRBD's metadata.
func hasReplicatedCopies(c *checker) bool {
	dir := c.machine.Agent.Path(copies.DirName)
	volumes, _ := fs.ReadDir(c.files, strings.TrimPrefix(dir, "/")) // the general warning covers a directory that cannot be read
	return slices.ContainsFunc(volumes, func(volume fs.DirEntry) bool {
		return c.has(filepath.Join(dir, volume.Name(), drbd.MetadataName))
	})
}
