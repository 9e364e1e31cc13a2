package oci

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// maskedPaths are hidden, because they reveal or change the state of the node. The list is the kubelet's.
var maskedPaths = sync.OnceValue(func() []string {
	throttles, _ := filepath.Glob("/sys/devices/system/cpu/cpu[0-9]*/thermal_throttle") // the pattern is well-formed
	return slices.Concat(throttles, []string{
		"/proc/asound", "/proc/acpi", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
		"/proc/timer_list", "/proc/timer_stats", "/proc/sched_debug", "/proc/scsi", "/sys/firmware",
		"/sys/devices/virtual/powercap",
	})
})

var readonlyPaths = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}

// defaultMounts are what every container sees besides its image. shm is a directory of the node that the pod's
// containers share, or empty for one of the container's own.
func defaultMounts(privileged bool, shm string) []specs.Mount {
	access := "ro"
	if privileged {
		access = "rw"
	}
	out := []specs.Mount{
		{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "strictatime", "mode=755", "size=65536k"}},
		{Destination: "/dev/pts", Type: "devpts", Source: "devpts",
			Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"}},
		{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: []string{"nosuid", "noexec", "nodev"}},
		{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", access}},
		{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup",
			Options: []string{"nosuid", "noexec", "nodev", "relatime", access}},
	}
	if shm != "" {
		return append(out, specs.Mount{Destination: "/dev/shm", Type: "bind", Source: shm,
			Options: []string{"rbind", "nosuid", "nodev", "noexec", "rw"}})
	}
	return append(out, specs.Mount{Destination: "/dev/shm", Type: "tmpfs", Source: "shm",
		Options: []string{"nosuid", "noexec", "nodev", "mode=1777", "size=65536k"}})
}

// denyDevices returns the first device rule, which denies everything. The runtime itself then allows the six devices that
// every container may use.
func denyDevices() []specs.LinuxDeviceCgroup {
	return []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}}
}

// rootPropagation is the propagation of the container's root mount. The runtime's default makes all mounts slaves, so a
// Bidirectional volume would pass no mount back to the node.
func rootPropagation(mounts []specs.Mount) string {
	if slices.ContainsFunc(mounts, func(m specs.Mount) bool { return slices.Contains(m.Options, "rshared") }) {
		return "rshared"
	}
	return ""
}

// skippedDeviceDirs are mounted separately for each container, or hold the private state of udev and LXC.
var skippedDeviceDirs = []string{"pts", "shm", "mqueue", ".udev", ".lxc", ".lxd-mounts"}

// hostDevices lists the node's devices for a privileged container, at any depth below /dev.
func hostDevices() []specs.LinuxDevice {
	var out []specs.LinuxDevice
	// Devices come and go, so entries that cannot be read are left out.
	_ = filepath.WalkDir("/dev", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && slices.Contains(skippedDeviceDirs, entry.Name()) {
			return fs.SkipDir
		}
		if d, ok := deviceAt(path); ok {
			out = append(out, d)
		}
		return nil
	})
	return out
}

// deviceAt describes the device at path. It returns false if path cannot be examined, is not a device, or is /dev/console
// or /dev/ptmx.
func deviceAt(path string) (specs.LinuxDevice, bool) {
	if path == "/dev/console" || path == "/dev/ptmx" {
		return specs.LinuxDevice{}, false
	}
	var stat unix.Stat_t
	if err := unix.Lstat(path, &stat); err != nil {
		return specs.LinuxDevice{}, false
	}
	kind := ""
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFCHR:
		kind = "c"
	case unix.S_IFBLK:
		kind = "b"
	default:
		return specs.LinuxDevice{}, false
	}
	mode := os.FileMode(stat.Mode & 0o777)
	return specs.LinuxDevice{
		Path: path, Type: kind, FileMode: &mode, UID: &stat.Uid, GID: &stat.Gid,
		Major: int64(unix.Major(stat.Rdev)), Minor: int64(unix.Minor(stat.Rdev)),
	}, true
}
