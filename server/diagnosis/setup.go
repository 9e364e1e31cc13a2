package diagnosis

import (
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	nextRegister = "run the driver's DaemonSet on that node, and make sure that its registrar sidecar uses the node's kubelet directory; " +
		"if the driver is already running there, check the registrar's logs"
	nextAttacher    = "start the driver's attacher, or set attachRequired: false in its CSIDriver if the driver does not need to attach volumes"
	nextAttachError = "check the logs of the CSI driver's controller; its attacher retries automatically"
	nextOneNode     = "delete the pod that uses the volume on that node, or run both pods on one node; in a Deployment, use the Recreate strategy so that the old pod stops first"
	nextRetry       = "fix the cause; the agent retries automatically"
	nextCreatePath  = "create the path on the node if it is meant to start empty; otherwise mount its disk, or change the volume's path or type"

	nextMissingDirectory = "do not create the directory, because the pod would start without its data; " +
		"if a disk is not mounted, mount it; otherwise " + nextFindData

	// noSuchFile is part of the kernel's text for ENOENT.
	noSuchFile = "no such file"
)

// mountAdvice matches the errors of CSI drivers, the Kubernetes API and the kernel.
var mountAdvice = []advice{
	{"rpc error", "check the logs of the CSI driver's pod on that node; the agent retries automatically"},
	{"not found", "create the missing object in the pod's namespace, fix its name in the volume, or mark the volume optional"},
	{noSuchFile, nextCreatePath},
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
		{"", "start the device plugin on that node, or check its logs; the agent retries automatically"},
	},
	"FailedPrepareDynamicResources": {
		{"", "start the DRA driver on that node, or check its logs; the agent retries automatically"},
	},
}

// adviceForPodSetup is like adviceForSetup, but never advises creating the path of a volume that Holt provisioned.
// It reads the pod's claims regardless of the caller's permissions, because the advice must be safe for every caller.
func (v visit) adviceForPodSetup(pod *corev1.Pod, e *corev1.Event) string {
	if !strings.Contains(e.Message, noSuchFile) {
		return adviceForSetup(e)
	}
	for _, name := range podrules.VolumeClaims(pod) {
		c := volumeutil.Claim(v.View, pod.Namespace, name)
		if c == nil {
			continue
		}
		pv := volumeutil.Volume(v.View, c.Spec.VolumeName)
		if pv == nil || !strings.Contains(e.Message, strconv.Quote(pv.Name)) {
			continue
		}
		if localvolume.NodeOf(pv) != "" {
			return nextMissingDirectory
		}
		if volumeutil.IsDiskImage(pv) {
			return nextRetry
		}
	}
	return adviceForSetup(e)
}

// teardown explains a deleted pod that its node cannot remove, for example because a driver does not release its volumes.
func (v visit) teardown(pod *corev1.Pod) {
	if v.Live && v.Now.Before(pod.DeletionTimestamp.Add(quickStart)) { // each rollout has pods in their grace period
		return
	}
	if e := v.lastEvent(pod, "FailedUnmount", "FailedUnprepareDynamicResources"); e != nil && pod.Spec.NodeName != "" {
		v.fail(holtapi.Joined("deletion is blocked", e.Reason, e.Message),
			"start the driver on the pod's node, or start the NFS server; the agent retries automatically", podsOn(pod.Spec.NodeName))
		return
	}
	if e := v.lastEvent(pod, "FailedKillPod"); e != nil && pod.Spec.NodeName != "" {
		v.fail(holtapi.Joined("deletion is blocked", e.Reason, e.Message), nextRetry, v.kubectl("describe"))
	}
}
