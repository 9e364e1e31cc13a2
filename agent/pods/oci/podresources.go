package oci

import (
	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/podrules"
)

// PodResources returns the cgroup settings of a whole pod: its containers together, and the overhead of its RuntimeClass. pids
// limits its processes; zero means no limit. headroom is added to its memory limit, in bytes.
func PodResources(pod *corev1.Pod, pids, headroom int64) *specs.LinuxResources {
	request := podrules.Requests(pod)[corev1.ResourceCPU]
	shares := Shares(request.MilliValue())
	out := &specs.LinuxResources{CPU: &specs.LinuxCPU{Shares: &shares}}
	if pids > 0 {
		out.Pids = &specs.LinuxPids{Limit: &pids}
	}
	limitCPU(out.CPU, podLimit(pod, corev1.ResourceCPU))
	if memory := podLimit(pod, corev1.ResourceMemory); !memory.IsZero() {
		bytes := memory.Value() + headroom
		out.Memory = &specs.LinuxMemory{Limit: &bytes}
	}
	unlimited(out)
	return out
}

// PodLimits returns the limits in a result of PodResources, without the headroom. Zero means unlimited.
func PodLimits(group *specs.LinuxResources, headroom int64) (milliCPU, bytes int64) {
	milliCPU = max(*group.CPU.Quota, 0) * 1000 / cpuPeriod
	bytes = max(*group.Memory.Limit-headroom, 0)
	return milliCPU, bytes
}

// Larger returns a copy of b in which the CPU and memory limits are the larger of a's and b's.
func Larger(a, b *specs.LinuxResources) *specs.LinuxResources {
	out := *b
	cpu := *b.CPU
	memory := *b.Memory
	out.CPU = &cpu
	out.Memory = &memory
	if larger(a.CPU.Quota, b.CPU.Quota) {
		cpu.Quota = a.CPU.Quota
	}
	if larger(a.Memory.Limit, b.Memory.Limit) {
		memory.Limit = a.Memory.Limit
	}
	return &out
}

// larger reports whether limit a is larger than limit b. A negative value means unlimited.
func larger(a, b *int64) bool { return *a < 0 || (*b >= 0 && *a > *b) }

// podLimit returns the limit of the pod's cgroup, with the overhead. Zero means unlimited.
func podLimit(pod *corev1.Pod, name corev1.ResourceName) resource.Quantity {
	limit := podrules.EnforcedLimit(&pod.Spec, name)
	if !limit.IsZero() {
		limit.Add(pod.Spec.Overhead[name])
	}
	return limit
}
