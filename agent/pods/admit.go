package pods

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/fit"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/podrules"
)

// admit decides whether to run a new pod, before anything is created for it. It either marks the pod as admitted, begins to
// terminate it, or does neither. In the last case the pod is waiting for another pod, and its worker is woken later.
func (w *worker) admit(ctx context.Context, pod *corev1.Pod) error {
	d, err := w.decide(ctx, pod)
	if err != nil {
		return err
	}
	if r := d.rejection; r != nil {
		w.state.rec.Facts.Failure = &status.Failure{Reason: r.Reason, Message: podrules.RejectedPrefix + ": " + r.Message}
		w.state.event("", corev1.EventTypeWarning, r.Reason, r.Message)
		return w.terminator.begin(pod, false, "it was rejected: "+r.Reason)
	}
	if d.portsBusy {
		w.state.event("", corev1.EventTypeNormal, "HostPortBusy", "Waiting for a terminating pod to release a host port")
	}
	if d.claimBusy {
		w.state.event("", corev1.EventTypeNormal, "VolumeBusy", "Waiting for a removed pod to stop, because it may be using the same PVC")
	}
	w.state.rec.Admitted = d.admitted // saved with the sandbox
	return nil
}

// decide asks the admitter. A rejection is final, so it must not rest on a cached Node: the scheduler may have seen a newer
// one.
func (w *worker) decide(ctx context.Context, pod *corev1.Pod) (decision, error) {
	if r := w.m.checkKernel(pod); r != nil {
		return decision{rejection: r}, nil
	}
	nodes := w.m.parts.Node
	if nodes == nil || oci.Static(pod) { // static pods start without a server
		return w.m.admitter.decide(pod, nil, w.state.wakeUp), nil
	}
	if node := nodes.Cached(); node != nil {
		if d := w.m.admitter.decide(pod, node, w.state.wakeUp); d.rejection == nil {
			return d, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, w.m.cfg.Timing.Call)
	defer cancel()
	node, err := nodes.Read(ctx)
	if err != nil {
		return decision{}, fmt.Errorf("read the Node to admit the pod: %w", err)
	}
	return w.m.admitter.decide(pod, node, w.state.wakeUp), nil
}

// checkKernel rejects a pod that asks for something that this machine's kernel cannot or may not do.
func (m *Manager) checkKernel(pod *corev1.Pod) *fit.Rejection {
	if r := fit.OS(pod); r != nil && !hasRun(pod) {
		return r
	}
	if why := m.sysctls.RejectionMessage(pod); why != "" {
		return &fit.Rejection{Reason: "SysctlForbidden", Message: why}
	}
	if why := m.appArmor.RejectionMessage(pod); why != "" {
		return &fit.Rejection{Reason: "AppArmor", Message: why}
	}
	return nil
}

// hasRun reports whether the API shows that the node has admitted the pod before. A power cut can lose the pod's record.
func hasRun(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning || pod.Status.PodIP != ""
}
