package localcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// cpuPeriod is the kernel's default period of a CPU quota, in microseconds.
const cpuPeriod = 100_000

// LimitCPU limits all processes of a host, including its pods, to a percentage of one core. Passing 0 removes the limit,
// and so does Kill.
func LimitCPU(s *Cluster, name string, percent int) error {
	h, err := s.host(name)
	if err != nil {
		return err
	}
	quota := strconv.Itoa(percent * cpuPeriod / 100)
	for _, tree := range s.groups {
		file := "cpu.cfs_quota_us"
		value := "-1"
		if tree.v2 {
			file = "cpu.max"
			value = "max"
		}
		if percent != 0 {
			value = quota
		}
		file = filepath.Join(tree.mount, h.cgroup, file)
		// Skip hierarchies without the CPU controller. After any other error from Stat, the write reports the problem.
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			return os.WriteFile(file, []byte(value), 0)
		}
	}
	return fmt.Errorf("%s has no cgroup with the CPU controller; start the host, or enable the controller", name)
}

// Cgroups maps the directory of each of a host's cgroups to the PIDs in it. A host that has been killed has no cgroups.
func Cgroups(s *Cluster, name string) (map[string][]int, error) {
	h, err := s.host(name)
	if err != nil {
		return nil, err
	}
	tree, err := s.groups.freezer()
	if err != nil {
		return nil, err
	}
	return tree.members(h.cgroup)
}
