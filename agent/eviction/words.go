package eviction

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
)

// formatAmount formats an amount as a Quantity: decimal for inodes and process IDs, and binary for bytes.
func formatAmount(what corev1.ResourceName, n int64) string {
	if what == inodes || what == pids {
		return resource.NewQuantity(n, resource.DecimalSI).String()
	}
	return resource.NewQuantity(n, resource.BinarySI).String()
}

// message says why a pod was evicted under node pressure, in the kubelet's words.
func message(t Threshold, observed observation, pod *corev1.Pod, usage nodestats.Pod) string {
	short := kinds[t.Signal].resource
	var out strings.Builder
	fmt.Fprintf(&out, "The node was low on resource: %s. Threshold quantity: %s, available: %s. ", short,
		formatAmount(short, observed.required(t, false)), formatAmount(short, observed.available))
	if own := pod.Spec.Resources; short == corev1.ResourceMemory && own != nil {
		if request, ok := own.Requests[short]; ok {
			fmt.Fprintf(&out, "Pod %s was using %s, request is %s, has larger consumption of %s. ", pod.Name,
				formatAmount(short, usageOf(short, usage)), request.String(), short)
		}
	}
	for _, c := range usage.Containers {
		var used int64
		switch {
		case short == corev1.ResourceMemory && c.Memory != nil:
			used = number(c.Memory.WorkingSetBytes)
		case short == corev1.ResourceEphemeralStorage:
			used = onDisk(c)
		}
		spec := find(pod, c.Name)
		if spec == nil {
			continue // ephemeral containers request nothing, and are not to blame for that
		}
		if request := spec.Resources.Requests[short]; used > request.Value() {
			fmt.Fprintf(&out, "Container %s was using %s, request is %s, has larger consumption of %s. ", c.Name,
				formatAmount(short, used), request.String(), short)
		}
	}
	return out.String()
}

func onDisk(c nodestats.Container) int64 {
	var sum int64
	for _, fs := range []*nodestats.FS{c.Rootfs, c.Logs} {
		if fs != nil {
			sum += number(fs.UsedBytes)
		}
	}
	return sum
}

func find(pod *corev1.Pod, name string) *corev1.Container {
	for _, list := range [][]corev1.Container{pod.Spec.Containers, pod.Spec.InitContainers} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// diskLimit returns the pod's own limit of ephemeral storage, or else the sum of its containers' limits.
func diskLimit(pod *corev1.Pod) resource.Quantity {
	if own := pod.Spec.Resources; own != nil {
		if limit, ok := own.Limits[corev1.ResourceEphemeralStorage]; ok {
			return limit
		}
	}
	return podrules.ContainerLimits(&pod.Spec)[corev1.ResourceEphemeralStorage]
}

// hasDiskLimit reports whether a pod has any of the disk limits that Overuse checks.
func hasDiskLimit(pod *corev1.Pod) bool {
	limit := diskLimit(pod)
	return !limit.IsZero() || slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.EmptyDir != nil && v.EmptyDir.SizeLimit != nil
	})
}

// Overuse returns the kubelet's signal and message for a disk limit that the pod exceeds, or "". It checks the limits of
// emptyDirs, of the whole pod and of each container. The kernel itself enforces the size of volumes in memory.
func Overuse(pod *corev1.Pod, usage nodestats.Pod) (Signal, string) {
	for _, v := range usage.Volumes {
		for i := range pod.Spec.Volumes {
			spec := &pod.Spec.Volumes[i]
			if spec.Name != v.Name || spec.EmptyDir == nil || spec.EmptyDir.SizeLimit == nil {
				continue
			}
			if limit := spec.EmptyDir.SizeLimit; limit.Sign() > 0 && number(v.UsedBytes) > limit.Value() {
				return emptyDirLimit, fmt.Sprintf("Usage of EmptyDir volume %q exceeds the limit %q. ", v.Name, limit.String())
			}
		}
	}
	limit := diskLimit(pod)
	if !limit.IsZero() && usageOf(corev1.ResourceEphemeralStorage, usage) > limit.Value() {
		return podLimit, fmt.Sprintf("Pod ephemeral local storage usage exceeds the total limit of containers %s. ", limit.String())
	}
	for _, c := range usage.Containers {
		spec := find(pod, c.Name)
		if spec == nil {
			continue
		}
		if limit := spec.Resources.Limits.StorageEphemeral(); !limit.IsZero() && onDisk(c) > limit.Value() {
			return containerLimit, fmt.Sprintf("Container %s exceeded its local ephemeral storage limit %q. ", c.Name, limit.String())
		}
	}
	return "", ""
}
