package figures

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// tick is the unit of times in /proc/PID/stat: USER_HZ, which is 100 on every architecture that Go runs on.
const tick = time.Second / 100

// CPU is the time that a process has spent on processors so far, in user mode and in the kernel: fields 14 and 15 of
// proc_pid_stat(5).
func CPU(pid int) (time.Duration, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseCPU(data)
}

func parseCPU(stat []byte) (time.Duration, error) {
	// The second field is the program's name, in parentheses, and may hold spaces and parentheses.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("unexpected format of /proc/PID/stat: %q", stat)
	}
	var total time.Duration
	for _, field := range fields[11:13] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("unexpected format of /proc/PID/stat: %w", err)
		}
		total += time.Duration(ticks) * tick
	}
	return total, nil
}

// Memory is what a process weighs, in bytes: resident, and proportional, where what several processes share counts for
// each with its part.
func Memory(pid int) (rss, pss int64, err error) {
	sizes, err := rollup(pid)
	return sizes["Rss:"], sizes["Pss:"], err
}

// Anonymous is the part of the resident memory that no file backs, in bytes. The kernel can drop the rest.
func Anonymous(pid int) (int64, error) {
	sizes, err := rollup(pid)
	return sizes["Anonymous:"], err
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
