package oci

import (
	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/podrules"
)

// shimMemory is what a pod's memory limit grows by, in bytes. It is for the pause, and for the memory that a shim of an
// older release has taken in the pod's cgroup.
const shimMemory = 16 << 20

// PodResources are the cgroup settings of a whole pod: its containers together, and what its RuntimeClass adds. pids
// limits its processes; zero does not.
func PodResources(pod *corev1.Pod, pids int64) *specs.LinuxResources {
	request := PodRequest(pod, corev1.ResourceCPU)
	shares := Shares(request.MilliValue())
	out := &specs.LinuxResources{CPU: &specs.LinuxCPU{Shares: &shares}}
	if pids > 0 {
		out.Pids = &specs.LinuxPids{Limit: &pids}
	}
	limitCPU(out.CPU, podLimit(pod, corev1.ResourceCPU))
	if memory := podLimit(pod, corev1.ResourceMemory); !memory.IsZero() {
		bytes := memory.Value() + shimMemory
		out.Memory = &specs.LinuxMemory{Limit: &bytes}
	}
	unlimited(out)
	return out
}

// Larger is the larger of the limits of two settings of a pod; the rest is the second's.
func Larger(a, b *specs.LinuxResources) *specs.LinuxResources {
	out, cpu, memory := *b, *b.CPU, *b.Memory
	out.CPU, out.Memory = &cpu, &memory
	if larger(a.CPU.Quota, b.CPU.Quota) {
		cpu.Quota = a.CPU.Quota
	}
	if larger(a.Memory.Limit, b.Memory.Limit) {
		memory.Limit = a.Memory.Limit
	}
	return &out
}

// larger compares limits; less than nothing is no limit.
func larger(a, b *int64) bool { return *a < 0 || *b >= 0 && *a > *b }

// PodRequest is what a pod requests of a resource, as its node counts it.
func PodRequest(pod *corev1.Pod, name corev1.ResourceName) resource.Quantity {
	total := total(pod, func(c *corev1.Container) resource.Quantity { return c.Resources.Requests[name] })
	if own := pod.Spec.Resources; own != nil {
		if q, ok := own.Requests[name]; ok {
			total = q.DeepCopy()
		} else if q, ok := own.Limits[name]; ok && total.IsZero() {
			total = q.DeepCopy()
		}
	}
	total.Add(pod.Spec.Overhead[name])
	return total
}

// podLimit is zero unless the pod has a limit of its own, or each of its containers.
func podLimit(pod *corev1.Pod, name corev1.ResourceName) resource.Quantity {
	limit := resource.Quantity{}
	if own := pod.Spec.Resources; own != nil {
		limit = own.Limits[name].DeepCopy()
	}
	if limit.IsZero() {
		for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
			for i := range list {
				if q := list[i].Resources.Limits[name]; q.IsZero() {
					return resource.Quantity{}
				}
			}
		}
		limit = total(pod, func(c *corev1.Container) resource.Quantity { return c.Resources.Limits[name] })
	}
	if !limit.IsZero() {
		limit.Add(pod.Spec.Overhead[name])
	}
	return limit
}

// SumOfLimits is what the limits of a pod's containers allow together, those without one not counted, or its own limit.
func SumOfLimits(pod *corev1.Pod, name corev1.ResourceName) resource.Quantity {
	if own := pod.Spec.Resources; own != nil {
		if q, ok := own.Limits[name]; ok {
			return q.DeepCopy()
		}
	}
	return total(pod, func(c *corev1.Container) resource.Quantity { return c.Resources.Limits[name] })
}

// total is the most that containers have at one time: all of them with their sidecars, or an init container with the
// sidecars before it.
func total(pod *corev1.Pod, of func(*corev1.Container) resource.Quantity) resource.Quantity {
	var sidecars, most, sum resource.Quantity
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		now := sidecars.DeepCopy()
		now.Add(of(c))
		if podrules.IsSidecar(c) {
			sidecars = now
		}
		if now.Cmp(most) > 0 {
			most = now
		}
	}
	sum.Add(sidecars)
	for i := range pod.Spec.Containers {
		sum.Add(of(&pod.Spec.Containers[i]))
	}
	if most.Cmp(sum) > 0 {
		return most
	}
	return sum
}

// QOS is the pod's class: what the API says, or what follows from its resources.
func QOS(pod *corev1.Pod) corev1.PodQOSClass {
	if pod.Status.QOSClass != "" {
		return pod.Status.QOSClass
	}
	guaranteed, none := true, true
	count := func(r *corev1.ResourceRequirements) {
		for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory} {
			request, requested := r.Requests[name]
			limit, limited := r.Limits[name]
			none = none && !requested && !limited
			guaranteed = guaranteed && limited && (!requested || request.Cmp(limit) == 0)
		}
	}
	if pod.Spec.Resources != nil {
		count(pod.Spec.Resources)
	} else {
		for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
			for i := range list {
				count(&list[i].Resources)
			}
		}
	}
	switch {
	case none:
		return corev1.PodQOSBestEffort
	case guaranteed:
		return corev1.PodQOSGuaranteed
	}
	return corev1.PodQOSBurstable
}
