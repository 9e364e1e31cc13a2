package limits

import corev1 "k8s.io/api/core/v1"

// pending includes the pods that name their node, because these wait at the agent instead of the scheduler.
func pending(p *corev1.Pod) int { return oneIf(p.Status.Phase == corev1.PodPending) }

func overContainers(p *corev1.Pod, count func(*corev1.Container) int) int {
	return sum(p.Spec.InitContainers, count) + sum(p.Spec.Containers, count) +
		sum(p.Spec.EphemeralContainers, func(c *corev1.EphemeralContainer) int {
			return count((*corev1.Container)(&c.EphemeralContainerCommon))
		})
}

func containers(p *corev1.Pod) int {
	return overContainers(p, func(*corev1.Container) int { return 1 })
}

func mounts(p *corev1.Pod) int {
	return overContainers(p, func(c *corev1.Container) int { return len(c.VolumeMounts) })
}

func containerPorts(p *corev1.Pod) int {
	return overContainers(p, func(c *corev1.Container) int { return len(c.Ports) })
}

func sctpHostPorts(p *corev1.Pod) int {
	return overContainers(p, func(c *corev1.Container) int {
		return sum(c.Ports, func(port *corev1.ContainerPort) int {
			return oneIf(port.HostPort != 0 && port.Protocol == corev1.ProtocolSCTP)
		})
	})
}

// volumes counts each source of a projected volume, because the agent reads each source from a server.
func volumes(p *corev1.Pod) int {
	return sum(p.Spec.Volumes, func(v *corev1.Volume) int {
		if v.Projected != nil {
			return max(1, len(v.Projected.Sources))
		}
		return 1
	})
}
