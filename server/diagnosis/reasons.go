package diagnosis

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// reasonAdvice has the next step for each kind of problem that Holt's own code reports.
var reasonAdvice = map[problem.Reason]string{
	problem.ImageNotImported:      "fix the image name, upload the image with holt push, or import it on the node with holt image import",
	problem.ImageInOtherNamespace: "upload the image to the pod's namespace with holt push, and use the image name that the command prints",
	problem.ImageNotPushed:        "upload the image with holt push, or fix the image name and tag",
	problem.RegistryDeniedNode:    "for a static pod, use holt image import; otherwise wait for the agent's next attempt",
	problem.RegistryUnavailable:   "make sure that the node can reach the servers; if holt status reports the image as missing, upload it again with holt push",

	problem.ServerDiskFull: "free up space on the servers that holt status lists; the controller retries automatically",

	problem.EnvKeyMissing: "add the key to that object, or fix the key in the container's env",

	problem.VolumeKeyMissing:        "add the key to the object, or fix the volume's items",
	problem.CSIDriverNotRegistered:  nextRegister,
	problem.NFSClientMissing:        "install the nfs-common or nfs-utils package on the node",
	problem.NFSAccessDenied:         "export the path to the node's address in the NFS server's configuration",
	problem.NFSMountFailed:          "start the NFS server, make sure that the node can reach it on port 2049, or fix the volume's server, path and mountOptions",
	problem.VolumeAttachedElsewhere: "delete the pod that uses the volume on the other node; if that node is powered off, give it the out-of-service taint",
	problem.AttacherTimedOut:        nextAttacher,

	problem.AccessModeUnsupported: "recreate the PVC with ReadWriteOnce, which still lets pods on the same node share it; " +
		"to share a volume across nodes, use a CSI driver's StorageClass or an NFS volume",
	problem.NoNodeForVolume: "fix this on at least one node (two for a replicated volume); if a node lacks software, run holt check on it",

	problem.NotEnoughDevices:         "check the device plugin's logs to see why devices are unhealthy, or delete the pod so that its replacement can go to another node",
	problem.ResourceClaimNotReserved: "recreate the pod without nodeName, because only the scheduler allocates devices",
}

// adviceForProblem returns the next step for a reason. If the reason is empty, or comes from a newer release, it looks the
// message up in the table, which must end with an empty phrase.
func adviceForProblem(reason problem.Reason, message string, table []advice) string {
	if next, ok := reasonAdvice[reason]; ok {
		return next
	}
	return adviceFor(table, message)
}

// adviceForSetup returns the next step for an Event whose Kubernetes reason is in setupAdvice.
func adviceForSetup(e *corev1.Event) string {
	return adviceForProblem(problem.OfEvent(e), e.Message, setupAdvice[e.Reason])
}
