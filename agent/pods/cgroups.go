package pods

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/opencontainers/cgroups"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/internal/podrules"
)

// podsIOWeight is the disk weight of all pods together. System services have 100, so a server's log comes first.
const podsIOWeight = 50

// shimsCPUDivisor gives all shims together the weight of a quarter of the node's CPUs. When busy pods request the whole
// node, the shims still get up to a fifth of the CPU time.
const shimsCPUDivisor = 4

// nodeCgroups sets weights and limits of the cgroups above the pods. It belongs to the goroutine of Manager.Run.
type nodeCgroups struct {
	cfg     *Config
	log     *slog.Logger
	metrics *metrics
	written map[cgroupSetting]uint64
	failing map[cgroupSetting]bool // logged once
}

type cgroupSetting struct{ group, name string }

// apply writes the settings that have changed or failed. Burstable pods weigh what they request together, best-effort pods
// the minimum, and all pods together the node's allocatable CPUs.
func (c *nodeCgroups) apply(pods map[types.UID]*corev1.Pod) {
	root := c.cfg.CgroupRoot
	burstable := int64(0)
	for _, pod := range pods {
		if podrules.QOSClass(pod) == corev1.PodQOSBurstable && !podrules.HasEnded(pod) {
			request := podrules.Requests(pod)[corev1.ResourceCPU]
			burstable += request.MilliValue()
		}
	}
	c.set(filepath.Join(root, oci.BurstableGroup), "CPU weight", oci.Shares(burstable), (*cgroup.Group).SetShares)
	c.set(filepath.Join(root, oci.BestEffortGroup), "CPU weight", oci.Shares(0), (*cgroup.Group).SetShares)
	shims := filepath.Join(root, oci.ShimsGroup)
	shimsMilliCPU := max(c.cfg.Allocatable.Cpu().MilliValue(), 1000) / shimsCPUDivisor
	c.set(shims, "CPU weight", oci.Shares(shimsMilliCPU), (*cgroup.Group).SetShares)
	c.set(shims, "no swap", 1, func(g *cgroup.Group, _ uint64) error { return cgroup.ForbidSwap(g) })
	groups := []string{root}
	if c.cfg.OwnsCgroupParent {
		groups = append(groups, filepath.Dir(root))
	}
	for _, group := range groups {
		if cpus := c.cfg.Allocatable.Cpu().MilliValue(); cpus > 0 {
			c.set(group, "CPU weight", oci.Shares(cpus), (*cgroup.Group).SetShares)
		}
		c.set(group, "IO weight", podsIOWeight, (*cgroup.Group).SetIOWeight)
	}
	if c.cfg.MemoryLimit > 0 {
		c.set(root, "memory limit", uint64(c.cfg.MemoryLimit), (*cgroup.Group).SetMemoryLimit)
	}
}

// invalidate makes the next apply write everything, in case another program has changed the groups.
func (c *nodeCgroups) invalidate() { clear(c.written) }

// set writes one setting, unless it already has that value. It logs only the first of a series of failures. A value that
// could not be written is tried again by the next call.
func (c *nodeCgroups) set(path, name string, value uint64, write func(*cgroup.Group, uint64) error) {
	setting := cgroupSetting{path, name}
	if c.written[setting] == value {
		return
	}
	defer c.metrics.cgroupUpdated(time.Now())
	group, err := cgroup.Open(path)
	if err == nil {
		err = write(group, value)
	}
	if err == nil {
		c.written[setting] = value
	} else if !c.failing[setting] {
		c.log.Warn("failed to apply a cgroup setting; will retry", "cgroup", path, "setting", name, "error", err)
	}
	c.failing[setting] = err != nil
}

// MemoryAvailable returns how many bytes the pods can take before they reach Config.MemoryLimit. ok is false without a
// limit or a measurement.
func (m *Manager) MemoryAvailable() (bytes int64, ok bool) {
	group, err := cgroup.Open(m.cfg.CgroupRoot)
	if err != nil || m.cfg.MemoryLimit <= 0 {
		return 0, false
	}
	usage, err := group.Usage()
	if err != nil {
		return 0, false
	}
	return max(m.cfg.MemoryLimit-int64(usage.WorkingSet), 0), true
}

// hugepageSizes returns the page sizes that the node can limit, as the kernel's cgroups name them.
func hugepageSizes() []string {
	if !cgroup.Limits("hugetlb") {
		return nil
	}
	return cgroups.HugePageSizes()
}
