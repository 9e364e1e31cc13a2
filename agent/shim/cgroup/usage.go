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

// Usage is what the processes of a group, and of those below it, take.
type Usage struct {
	// CPU is the processor time since the group was made.
	CPU time.Duration
	// Bytes of memory: all, what cannot be had back at once, and what is not of files.
	Memory, WorkingSet, RSS uint64
}

// Usage measures the group. The error is fs.ErrNotExist for a group that is not there, or has lost a controller.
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
		return Usage{}, missing(err)
	}
	u.RSS = keyed(stat, rss)
	u.WorkingSet = u.Memory - min(u.Memory, keyed(stat, inactive))
	return u, nil
}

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
	return time.Duration(keyed(stat, "usage_usec")) * time.Microsecond, missing(err)
}

// Tasks counts the threads of the group and of those below it: each has one of the node's process IDs. The error is that of
// Usage.
func (g *Group) Tasks() (uint64, error) {
	dir, _, ok := g.dirOf("pids")
	if !ok {
		return 0, fs.ErrNotExist
	}
	return readNumber(filepath.Join(dir, "pids.current"))
}

// Children lists the groups right below this one by name, sorted; none if the group is not there.
func (g *Group) Children() ([]string, error) {
	dir, _, ok := g.dirOf("memory")
	if !ok {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, gone(err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// keyed reads a number off lines of "key number"; a key that is not there counts as zero.
func keyed(text []byte, key string) uint64 {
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
		return 0, missing(err)
	}
	return strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
}

// missing gives the two ways in which a group that is removed meanwhile shows itself one name.
func missing(err error) error {
	if err != nil && gone(err) == nil {
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}
