package figures

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// CPU is the time that a process has spent on processors so far, in user mode and in the kernel.
func CPU(pid int) (time.Duration, error) {
	var now unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &now); err != nil { // the clock that clock_getcpuclockid(3) returns
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}
	return time.Duration(now.Nano()), nil
}

// Memory is what a process weighs, in bytes: resident, and proportional, where what several processes share counts for
// each with its part.
func Memory(pid int) (rss, pss int64, err error) {
	sizes, err := rollup(pid)
	return sizes["Rss:"], sizes["Pss:"], err
}

// AnonymousMemory is the resident memory of a process without the pages of files, which come and go with the page cache.
func AnonymousMemory(pid int) (int64, error) {
	sizes, err := rollup(pid)
	return sizes["Anonymous:"], err
}

// MemoryTogether is the resident memory of processes that run one binary. The pages of files count once, with the
// process that has most of them.
func MemoryTogether(pids ...int) (int64, error) {
	var anonymous, files int64
	for _, pid := range pids {
		sizes, err := rollup(pid)
		if err != nil {
			return 0, err
		}
		anonymous = anonymous + sizes["Anonymous:"]
		files = max(files, sizes["Rss:"]-sizes["Anonymous:"])
	}
	return anonymous + files, nil
}

func rollup(pid int) (map[string]int64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for line := range strings.Lines(string(data)) {
		fields := strings.Fields(line)
		if len(fields) != 3 || fields[2] != "kB" {
			continue
		}
		kb, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil {
			return nil, err
		}
		sizes[fields[0]] = kb << 10
	}
	return sizes, nil
}
