package diagnosis

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

const (
	nextRegister = "run the driver's DaemonSet on that node, with its registrar and the node's kubelet folder; " +
		"if it runs there, read the registrar's log"
	nextAttacher    = "start the driver's attacher, or set attachRequired: false in its CSIDriver if the driver attaches nothing"
	nextAttachError = "read the log of the CSI driver's controller; its attacher tries again by itself"
	nextOneNode     = "delete the pod that uses the volume there, or run both pods on one node; a Deployment needs the strategy Recreate"
	nextRetry       = "remove that cause; the agent tries again by itself"
)

// mountAdvice matches the errors of CSI drivers, the Kubernetes API and the kernel.
var mountAdvice = []advice{
	{"rpc error", "read the log of the CSI driver's pod on that node; the agent tries again by itself"},
	{"not found", "create the missing object in the pod's namespace, correct its name in the volume, or mark the volume optional"},
	{"no such file", "create the path on the node, or change the volume's path or type"},
	{"", nextRetry},
}

// setupAdvice has the advice for the Events that keep a pod from starting on its node, by their reasons.
var setupAdvice = map[string][]advice{
	"FailedMount":            mountAdvice,
	"FailedCreatePodSandBox": mountAdvice,
	"FailedAttachVolume": {
		{"", nextAttachError},
	},
	"FailedAllocateDevices": {
		{"", "start the device plug-in on that node, or read its log; the agent tries again by itself"},
	},
	"FailedPrepareDynamicResources": {
		{"", "start the DRA driver on that node, or read its log; the agent tries again by itself"},
	},
}

// teardown explains a deleted pod whose volumes or devices a driver does not release.
func (v visit) teardown(pod *corev1.Pod) {
	if v.Live && v.Now.Before(pod.DeletionTimestamp.Add(quickStart)) { // each rollout has pods in their grace period
		return
	}
	if e := v.lastEvent(pod, "FailedUnmount", "FailedUnprepareDynamicResources"); e != nil && pod.Spec.NodeName != "" {
		v.fail(whyapi.Joined("its deletion waits", e.Reason, e.Message),
			"start the driver on the pod's node, or the NFS server; the agent tries again by itself", podsOn(pod.Spec.NodeName))
	}
}
