package cgroup

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// Counters are the statistics that only monitoring reads. They include the groups below.
type Counters struct {
	// Cache is the size of the page cache, in bytes.
	Cache uint64
	// Swap is in bytes. It is nil if the kernel does not account for swap.
	Swap *uint64
	// Periods counts the CPU quota periods in which the group ran, and is zero without a quota. ThrottledPeriods counts
	// those in which it used up its quota, and Throttled is the total time that it had to wait.
	Periods, ThrottledPeriods uint64
	Throttled                 time.Duration
	// Disks holds the group's I/O for each block device that the kernel tracks, keyed by MAJOR:MINOR.
	Disks map[string]DiskIO
}

// DiskIO counts the requests to one block device.
type DiskIO struct{ Reads, Writes, ReadBytes, WrittenBytes uint64 }

// Counters measures the group. If the CPU or IO controller is missing, its values stay empty. Other errors are as for
// Usage.
func (g *Group) Counters() (Counters, error) {
	c := Counters{Disks: map[string]DiskIO{}}
	// Without the memory controller, the read below fails with fs.ErrNotExist.
	dir, v2, _ := g.dirOf("memory")
	stat, err := kernelfile.Read(filepath.Join(dir, "memory.stat"))
	if err != nil {
		return c, normalizeGone(err)
	}
	if v2 {
		c.Cache = statValue(stat, "file")
		if swap, err := readNumber(filepath.Join(dir, "memory.swap.current")); err == nil {
			c.Swap = &swap
		}
	} else {
		c.Cache = statValue(stat, "total_cache")
		if strings.Contains(string(stat), "\ntotal_swap ") {
			c.Swap = new(statValue(stat, "total_swap"))
		}
	}
	// A failure of one read does not skip the other. The result has whatever could be read.
	throttlingErr := g.readThrottling(&c)
	disksErr := g.readDisks(c.Disks)
	return c, errors.Join(ignoreGone(throttlingErr), ignoreGone(disksErr))
}

// readThrottling fills in the CPU quota counters of c. They stay zero if the controller is missing or the read fails. A
// missing or malformed value counts as 0.
func (g *Group) readThrottling(c *Counters) error {
	dir, v2, ok := g.dirOf("cpu")
	if !ok {
		return nil
	}
	stat, err := kernelfile.Read(filepath.Join(dir, "cpu.stat"))
	if err != nil {
		return err
	}
	c.Periods = statValue(stat, "nr_periods")
	c.ThrottledPeriods = statValue(stat, "nr_throttled")
	c.Throttled = time.Duration(statValue(stat, "throttled_time"))
	if v2 {
		c.Throttled = time.Duration(statValue(stat, "throttled_usec")) * time.Microsecond
	}
	return nil
}

// readDisks adds the I/O of each block device to disks. It adds nothing if the controller is missing or a read fails. A
// missing or malformed value counts as 0.
func (g *Group) readDisks(disks map[string]DiskIO) error {
	dir, v2, ok := g.dirOf("blkio")
	if !ok {
		return nil
	}
	if v2 {
		stat, err := kernelfile.Read(filepath.Join(dir, "io.stat"))
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(stat)) { // 8:0 rbytes=1 wbytes=2 rios=3 wios=4
			device, rest, _ := strings.Cut(line, " ")
			pairs := []byte(strings.NewReplacer(" ", "\n", "=", " ").Replace(rest))
			if strings.Contains(rest, "rbytes=") {
				disks[device] = DiskIO{
					Reads:        statValue(pairs, "rios"),
					Writes:       statValue(pairs, "wios"),
					ReadBytes:    statValue(pairs, "rbytes"),
					WrittenBytes: statValue(pairs, "wbytes"),
				}
			}
		}
		return nil
	}
	bytes, err := kernelfile.Read(filepath.Join(dir, "blkio.throttle.io_service_bytes_recursive"))
	if err != nil {
		return err
	}
	requests, err := kernelfile.Read(filepath.Join(dir, "blkio.throttle.io_serviced_recursive"))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(bytes)) { // 8:0 Read 1
		if device, _, ok := strings.Cut(line, " Read "); ok {
			read := device + " Read"
			write := device + " Write"
			disks[device] = DiskIO{
				Reads:        statValue(requests, read),
				Writes:       statValue(requests, write),
				ReadBytes:    statValue(bytes, read),
				WrittenBytes: statValue(bytes, write),
			}
		}
	}
	return nil
}
