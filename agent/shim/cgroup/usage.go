package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// Usage is the resource usage of a group, including the groups below it.
type Usage struct {
	// CPU is the processor time since the group was created.
	CPU time.Duration
	// Memory is the total in bytes, WorkingSet is the part that cannot be reclaimed right away, and RSS is the anonymous
	// memory.
	Memory, WorkingSet, RSS uint64
}

// Usage measures the group. The error is fs.ErrNotExist for a group that is not there, or has lost a controller. A value
// that is missing or malformed in a stat file counts as 0.
func (g *Group) Usage() (Usage, error) {
	var u Usage
	var err error
	if u.CPU, err = g.cpu(); err != nil {
		return Usage{}, err
	}
	dir, v2, ok := g.dirOf("memory")
	if !ok {
		return Usage{}, fs.ErrNotExist
	}
	used := "memory.usage_in_bytes"
	inactive := "total_inactive_file"
	rss := "total_rss"
	if v2 {
		used = "memory.current"
		inactive = "inactive_file"
		rss = "anon"
	}
	if u.Memory, err = readNumber(filepath.Join(dir, used)); err != nil {
		return Usage{}, err
	}
	stat, err := kernelfile.Read(filepath.Join(dir, "memory.stat"))
	if err != nil {
		return Usage{}, normalizeGone(err)
	}
	u.RSS = statValue(stat, rss)
	u.WorkingSet = u.Memory - min(u.Memory, statValue(stat, inactive))
	return u, nil
}

// cpu returns the CPU time that the group has used. On v2, a missing or
// malformed value counts as 0.
func (g *Group) cpu() (time.Duration, error) {
	dir, v2, ok := g.dirOf("cpuacct")
	if !ok {
		return 0, fs.ErrNotExist
	}
	if !v2 {
		n, err := readNumber(filepath.Join(dir, "cpuacct.usage"))
		return time.Duration(n), err
	}
	stat, err := kernelfile.Read(filepath.Join(dir, "cpu.stat"))
	if err != nil {
		return 0, normalizeGone(err)
	}
	return time.Duration(statValue(stat, "usage_usec")) * time.Microsecond, nil
}

// Tasks counts the threads in the group and its subgroups. Each one uses one of the node's PIDs. Errors are as for Usage.
func (g *Group) Tasks() (uint64, error) {
	dir, _, ok := g.dirOf("pids")
	if !ok {
		return 0, fs.ErrNotExist
	}
	return readNumber(filepath.Join(dir, "pids.current"))
}

// Children returns the sorted names of the group's direct subgroups, or nil if the group does not exist.
func (g *Group) Children() ([]string, error) {
	dir, _, ok := g.dirOf("memory")
	if !ok {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, ignoreGone(err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// statValue returns a value from lines of the form "key number". A missing or malformed value counts as 0.
func statValue(text []byte, key string) uint64 {
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, key+" "); found {
			n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 64)
			if err == nil {
				return n
			}
		}
	}
	return 0
}

func readNumber(path string) (uint64, error) {
	data, err := kernelfile.Read(path)
	if err != nil {
		return 0, normalizeGone(err)
	}
	return strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
}

// normalizeGone makes sure that the error for a removed group matches fs.ErrNotExist, whether it was ENOENT or ENODEV.
func normalizeGone(err error) error {
	if err != nil && ignoreGone(err) == nil {
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}
