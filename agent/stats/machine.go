package stats

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodestats"
	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// tick is the unit of /proc/stat: USER_HZ, which is 100 on every architecture that Linux runs on today.
const tick = 10 * time.Millisecond

// busyTime is how long the processors were not idle since the start, in all, as /proc/stat says.
func busyTime() (time.Duration, error) {
	fields, err := statLine("cpu")
	if err != nil {
		return 0, err
	}
	var busy time.Duration
	for i, field := range fields {
		const idle, ioWait, guest = 3, 4, 8 // what guests take is in the user's time already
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

// bootTime is zero if it cannot be told.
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
	return nil, fmt.Errorf("/proc/stat has no line %s", name)
}

// nodeMemory reads /proc/meminfo, because the root of the control groups does not say in v2.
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
	set := used - min(used, bytes["Inactive(file)"])
	available := bytes["MemTotal"] - min(bytes["MemTotal"], set)
	rss := bytes["AnonPages"]
	return &nodestats.Memory{Time: metav1.Now(), AvailableBytes: &available, UsageBytes: &used, WorkingSetBytes: &set, RSSBytes: &rss}, nil
}

// fileSystem says how much there is where dir is; nil if that cannot be told.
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
	if s.Files > 0 { // btrfs, for one, has no number of inodes that could run out
		inodes := s.Files
		free := s.Ffree
		taken := s.Files - s.Ffree
		out.Inodes = &inodes
		out.InodesFree = &free
		out.InodesUsed = &taken
	}
	return out
}

// processIDs counts threads, each of which has an ID, against the most that the kernel gives out.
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
		most, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if out.Most == nil || most < *out.Most {
			out.Most = &most
		}
	}
	return out, nil
}
