package memory

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Limit returns how many bytes of memory this process may use: the machine's, or the lowest limit of its cgroup and
// of that cgroup's parents. root is the root of the file system. The result is 0 if nothing can be read.
func Limit(root fs.FS) (limit int64) {
	lower := func(file, format string, unit int64) {
		var n int64
		text, _ := fs.ReadFile(root, file) // a missing file sets no limit, and neither does "max"
		if _, err := fmt.Sscanf(string(text), format, &n); err != nil || n <= 0 {
			return
		}
		if limit == 0 || n*unit < limit {
			limit = n * unit
		}
	}
	lower("proc/meminfo", "MemTotal: %d", 1<<10)
	// If this file cannot be read, only the machine's memory counts.
	cgroups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(cgroups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		mount := "sys/fs/cgroup"
		file := "memory.max"
		switch {
		case len(fields) < 3:
			continue
		case slices.Contains(strings.Split(fields[1], ","), "memory"):
			mount = "sys/fs/cgroup/memory"
			file = "memory.limit_in_bytes"
		case fields[1] != "":
			continue
		}
		for dir := path.Join("/", fields[2]); ; dir = path.Dir(dir) {
			lower(path.Join(mount, dir, file), "%d", 1)
			if dir == "/" {
				break
			}
		}
	}
	return limit
}
