package oci

import (
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/podrules"
)

const (
	cpuPeriod = 100_000 // microseconds, the kernel's default
	minQuota  = 1_000   // the least that the kernel takes
	minShares = 2
	maxShares = 262_144
	maxPids   = 16_384 // keeps a fork bomb from taking the node's process numbers
)

// Resources turns requests and limits into cgroup settings. A container without a CPU request gets the minimum weight, and
// one without a limit gets its pod's. pages lists the huge page sizes that the node limits, as the kernel names them (2MB).
func Resources(pod *corev1.Pod, c *corev1.Container, pages []string) *specs.LinuxResources {
	request, ok := c.Resources.Requests[corev1.ResourceCPU]
	limit := limitOf(pod, c, corev1.ResourceCPU)
	if !ok {
		request = limit
	}
	shares := Shares(request.MilliValue())
	pids := int64(maxPids)
	out := &specs.LinuxResources{
		CPU:            &specs.LinuxCPU{Shares: &shares},
		Pids:           &specs.LinuxPids{Limit: &pids},
		HugepageLimits: hugepages(c.Resources.Limits, pages),
	}
	limitCPU(out.CPU, limit)
	if memory := limitOf(pod, c, corev1.ResourceMemory); !memory.IsZero() {
		bytes := memory.Value()
		out.Memory = &specs.LinuxMemory{Limit: &bytes}
	}
	return out
}

// limitOf returns the container's limit, or else its pod's, or else zero.
func limitOf(pod *corev1.Pod, c *corev1.Container, name corev1.ResourceName) resource.Quantity {
	if limit, ok := c.Resources.Limits[name]; ok {
		return limit
	}
	if pod.Spec.Resources != nil {
		return pod.Spec.Resources.Limits[name]
	}
	return resource.Quantity{}
}

// Shares converts millicores to CPU shares, the weight in the kernel's scheduler.
func Shares(milliCPU int64) uint64 {
	return uint64(min(max(milliCPU*1024/1000, minShares), maxShares))
}

func limitCPU(out *specs.LinuxCPU, limit resource.Quantity) {
	if limit.IsZero() {
		return
	}
	period := uint64(cpuPeriod)
	quota := max(limit.MilliValue()*cpuPeriod/1000, minQuota)
	out.Period = &period
	out.Quota = &quota
}

// hugepages returns a limit for each page size. A size that the container does not name gets 0.
func hugepages(limits corev1.ResourceList, pages []string) []specs.LinuxHugepageLimit {
	var out []specs.LinuxHugepageLimit
	for _, size := range pages {
		limit := limits[corev1.ResourceName(corev1.ResourceHugePagesPrefix+pageQuantity(size))]
		out = append(out, specs.LinuxHugepageLimit{Pagesize: size, Limit: uint64(limit.Value())})
	}
	return out
}

// pageQuantity turns the kernel's 2MB into Kubernetes' 2Mi.
func pageQuantity(size string) string { return strings.TrimSuffix(size, "B") + "i" }

// Changed returns the cgroup settings with which to resize a running container. Missing limits are lifted explicitly,
// because the container may have had them so far.
func Changed(pod *corev1.Pod, c *corev1.Container) specs.LinuxResources {
	out := Resources(pod, c, nil)
	unlimited(out)
	out.Pids = nil
	return *out
}

// unlimited sets missing limits of CPU and memory to -1, which lifts them explicitly.
func unlimited(out *specs.LinuxResources) {
	if out.CPU.Quota == nil {
		none := int64(-1)
		period := uint64(cpuPeriod)
		out.CPU.Quota = &none
		out.CPU.Period = &period
	}
	if out.Memory == nil {
		none := int64(-1)
		out.Memory = &specs.LinuxMemory{Limit: &none}
	}
}

// nodeCritical is the priority of system-node-critical pods.
const nodeCritical = 2_000_001_000

// oomScore returns the container's oom_score_adj, as the kubelet sets it. The kernel kills BestEffort pods first and
// Guaranteed pods last. The result is never less than floor.
func oomScore(pod *corev1.Pod, c *corev1.Container, capacity corev1.ResourceList, floor int) int {
	class := podrules.QOSClass(pod)
	switch {
	case class == corev1.PodQOSGuaranteed, pod.Spec.Priority != nil && *pod.Spec.Priority >= nodeCritical:
		return max(-997, floor)
	case class == corev1.PodQOSBestEffort:
		return 1000
	}
	total := capacity.Memory().Value()
	if total <= 0 {
		return 999
	}
	score := func(c *corev1.Container) int {
		asked := c.Resources.Requests.Memory().Value() + unclaimed(pod)
		return int(min(max(1000-1000*asked/total, 3), 999))
	}
	own := score(c)
	if slices.ContainsFunc(pod.Spec.InitContainers, func(o corev1.Container) bool { return o.Name == c.Name && podrules.IsSidecar(&o) }) {
		// A sidecar is not killed before the main container that requests the least memory.
		highest := 0
		for i := range pod.Spec.Containers {
			highest = max(highest, score(&pod.Spec.Containers[i]))
		}
		own = min(own, highest)
	}
	return max(own, floor)
}

// unclaimed returns each container's share of the pod-level memory request that the containers' own requests leave over.
func unclaimed(pod *corev1.Pod) int64 {
	if pod.Spec.Resources == nil || len(pod.Spec.Containers) == 0 {
		return 0
	}
	claimed := podrules.ContainerRequests(&pod.Spec)
	left := pod.Spec.Resources.Requests.Memory().Value() - claimed.Memory().Value()
	return max(left, 0) / int64(len(pod.Spec.InitContainers)+len(pod.Spec.Containers))
}
