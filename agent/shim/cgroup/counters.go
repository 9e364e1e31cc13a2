package cgroup

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// Counters are the figures of a group, and of the groups below it, that only monitoring reads.
type Counters struct {
	// Cache is the memory that holds files, in bytes.
	Cache uint64
	// Swap is in bytes. It is nil if the kernel does not account for swap.
	Swap *uint64
	// Periods counts the periods of the CPU quota in which the group ran. It is zero without a quota.
	// In ThrottledPeriods of them the group used up its quota, and it has waited for Throttled in all.
	Periods, ThrottledPeriods uint64
	Throttled                 time.Duration
	// Disks has the block devices for which the kernel counts the group's requests, by MAJOR:MINOR.
	Disks map[string]DiskIO
}

// DiskIO counts the requests to one block device.
type DiskIO struct{ Reads, Writes, ReadBytes, WrittenBytes uint64 }

// Counters measures the group. A missing CPU or IO controller leaves its figures empty. Otherwise the error is that of Usage.
func (g *Group) Counters() (Counters, error) {
	c := Counters{Disks: map[string]DiskIO{}}
	dir, v2, _ := g.dirOf("memory")
	stat, err := kernelfile.Read(filepath.Join(dir, "memory.stat"))
	if err != nil {
		return c, missing(err)
	}
	if v2 {
		c.Cache = keyed(stat, "file")
		if swap, err := readNumber(filepath.Join(dir, "memory.swap.current")); err == nil {
			c.Swap = &swap
		}
	} else {
		c.Cache = keyed(stat, "total_cache")
		if strings.Contains(string(stat), "\ntotal_swap ") {
			c.Swap = new(keyed(stat, "total_swap"))
		}
	}
	return c, errors.Join(gone(g.readThrottling(&c)), gone(g.readDisks(c.Disks)))
}

func (g *Group) readThrottling(c *Counters) error {
	dir, v2, ok := g.dirOf("cpu")
	if !ok {
		return nil
	}
	stat, err := kernelfile.Read(filepath.Join(dir, "cpu.stat"))
	c.Periods, c.ThrottledPeriods = keyed(stat, "nr_periods"), keyed(stat, "nr_throttled")
	c.Throttled = time.Duration(keyed(stat, "throttled_time"))
	if v2 {
		c.Throttled = time.Duration(keyed(stat, "throttled_usec")) * time.Microsecond
	}
	return err
}

func (g *Group) readDisks(disks map[string]DiskIO) error {
	dir, v2, ok := g.dirOf("blkio")
	if !ok {
		return nil
	}
	if v2 {
		stat, err := kernelfile.Read(filepath.Join(dir, "io.stat"))
		for line := range strings.Lines(string(stat)) { // 8:0 rbytes=1 wbytes=2 rios=3 wios=4
			device, rest, _ := strings.Cut(line, " ")
			pairs := []byte(strings.NewReplacer(" ", "\n", "=", " ").Replace(rest))
			if strings.Contains(rest, "rbytes=") {
				disks[device] = DiskIO{keyed(pairs, "rios"), keyed(pairs, "wios"), keyed(pairs, "rbytes"), keyed(pairs, "wbytes")}
			}
		}
		return err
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
			disks[device] = DiskIO{keyed(requests, read), keyed(requests, write), keyed(bytes, read), keyed(bytes, write)}
		}
	}
	return nil
}
