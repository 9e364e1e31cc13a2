package stats

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// tick is the unit of /proc/stat: USER_HZ, which is 100 on every architecture that Linux runs on today.
const tick = 10 * time.Millisecond

// busyTime returns the total time that the CPUs have been busy since boot, from /proc/stat.
func busyTime() (time.Duration, error) {
	fields, err := statLine("cpu")
	if err != nil {
		return 0, err
	}
	const (
		idle   = 3
		ioWait = 4
		guest  = 8 // guest time is already included in user time
	)
	var busy time.Duration
	for i, field := range fields {
		if i == idle || i == ioWait || i >= guest {
			continue
		}
		n, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/stat: %w", err)
		}
		busy += time.Duration(n) * tick
	}
	return busy, nil
}

// bootTime returns the zero time if the boot time cannot be read.
func bootTime() time.Time {
	fields, err := statLine("btime")
	if err != nil || len(fields) == 0 {
		return time.Time{}
	}
	seconds, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}

func statLine(name string) ([]string, error) {
	data, err := kernelfile.Read("/proc/stat")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] == name {
			return fields[1:], nil
		}
	}
	return nil, fmt.Errorf("/proc/stat has no %s line", name)
}

// nodeMemory reads /proc/meminfo, because on v2 the root cgroup does not report its memory usage.
func nodeMemory() (*nodestats.Memory, error) {
	data, err := kernelfile.Read("/proc/meminfo")
	if err != nil {
		return nil, err
	}
	bytes := map[string]uint64{}
	for line := range strings.Lines(string(data)) {
		name, rest, _ := strings.Cut(line, ":")
		if fields := strings.Fields(rest); len(fields) > 0 {
			n, err := strconv.ParseUint(fields[0], 10, 64)
			if err != nil {
				return nil, fmt.Errorf("/proc/meminfo: %w", err)
			}
			bytes[name] = n << 10
		}
	}
	used := bytes["MemTotal"] - min(bytes["MemTotal"], bytes["MemFree"])
	workingSet := used - min(used, bytes["Inactive(file)"])
	available := bytes["MemTotal"] - min(bytes["MemTotal"], workingSet)
	rss := bytes["AnonPages"]
	return &nodestats.Memory{
		Time:            metav1.Now(),
		AvailableBytes:  &available,
		UsageBytes:      &used,
		WorkingSetBytes: &workingSet,
		RSSBytes:        &rss,
	}, nil
}

// fileSystem returns the statistics of the file system that holds dir, or nil if they are unavailable.
func fileSystem(dir string) *nodestats.FS {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 {
		return nil
	}
	block := uint64(s.Bsize)
	capacity := s.Blocks * block
	available := s.Bavail * block
	used := (s.Blocks - s.Bfree) * block
	out := &nodestats.FS{Time: metav1.Now(), CapacityBytes: &capacity, AvailableBytes: &available, UsedBytes: &used}
	if s.Files > 0 { // some file systems, such as btrfs, have no inode limit
		inodes := s.Files
		free := s.Ffree
		inodesUsed := s.Files - s.Ffree
		out.Inodes = &inodes
		out.InodesFree = &free
		out.InodesUsed = &inodesUsed
	}
	return out
}

// processIDs returns the number of PIDs in use, one per thread, and the kernel's limit.
func processIDs() (*nodestats.PIDs, error) {
	load, err := kernelfile.Read("/proc/loadavg")
	if err != nil {
		return nil, err
	}
	out := &nodestats.PIDs{Time: metav1.Now()}
	if fields := strings.Fields(string(load)); len(fields) > 3 {
		_, all, _ := strings.Cut(fields[3], "/") // running/all
		used, err := strconv.ParseInt(all, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("/proc/loadavg: %w", err)
		}
		out.Used = &used
	}
	for _, file := range []string{"/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"} {
		text, err := kernelfile.Read(file)
		if err != nil {
			return nil, err
		}
		limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if out.Most == nil || limit < *out.Most {
			out.Most = &limit
		}
	}
	return out, nil
}
