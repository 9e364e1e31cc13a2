package diagnosis

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// claimAdvice matches messages whose wording Kubernetes defines.
var claimAdvice = []advice{
	{"not found", "create the StorageClass, or create the claim again with a class that kubectl get storageclass lists"},
	{"no-provisioner", "create a PersistentVolume of that class, with the claim's size and access modes"},
	{"no storage class is set", "create a PersistentVolume that fits, or create the claim again with a storageClassName"},
	{"already bound", "name another volume in a new claim, or remove the volume's claimRef if its data may be reused"},
	{"", "change the class or the volume as the message says, or create the claim again without that demand"},
}

func (v visit) claim(c *corev1.PersistentVolumeClaim) {
	v.checked("the claim's binding")
	switch c.Status.Phase {
	case corev1.ClaimBound:
		v.state("is bound to the volume %s", c.Spec.VolumeName)
		if v.diskImage(volumeutil.Volume(v.View, c.Spec.VolumeName)) == nil {
			v.unchecked("the volume's data and free space")
		}
		if len(v.chain) == 0 { // a resize keeps no pod from a node
			v.resize(c)
		}
		return
	case corev1.ClaimLost:
		v.state("is lost")
		v.fail("has lost its volume "+c.Spec.VolumeName, "create that PersistentVolume again, or delete the claim and restore the data", v.kubectl("describe"))
		return
	}
	v.state("is pending")
	if c.Spec.VolumeName != "" && volumeutil.Volume(v.View, c.Spec.VolumeName) == nil {
		v.fail("its volume "+c.Spec.VolumeName+" does not exist", "create that PersistentVolume, or create the claim again without volumeName", "")
		return
	}
	switch e := persistentvolume.Obstacle(v.View, c, v.Now); e.Reason {
	case "", "WaitForPodScheduled":
		v.note("it gets its volume once its pod has a node")
	case "WaitForFirstConsumer":
		v.note("it gets its volume once a pod uses it")
	case "Provisioning":
		v.copying(c, e.Message)
	case "ExternalProvisioning":
		v.provisioning(c, e.Message)
	default:
		v.fail(e.Message, adviceForProblem(e.Problem, e.Message, claimAdvice), "")
	}
}

// provisioning explains a claim that waits for an external provisioner. Only its Events tell whether that provisioner runs.
func (v visit) provisioning(c *corev1.PersistentVolumeClaim, waiting string) {
	const readLog = "read the log of the class's provisioner"
	slow := errorIf(v.Now.Sub(c.CreationTimestamp.Time) > slowStart)
	failed := v.lastEvent(c, "ProvisioningFailed")
	began := v.lastEvent(c, "Provisioning")
	switch {
	case failed != nil && failed.Source.Component != persistentvolume.New().Name:
		v.fail(failed.Message, readLog, v.kubectl("describe"))
	case began != nil:
		v.add(slow, began.Message, "wait, or "+readLog, v.kubectl("describe"))
	default:
		v.add(slow, whyapi.Joined("no provisioner has answered", waiting),
			"start that provisioner, or create the claim again with the class local", v.kubectl("describe"))
	}
}

// usersOf names a pod that keeps a claim from being deleted.
func (v visit) usersOf(c *corev1.PersistentVolumeClaim) {
	all, _ := list[*corev1.Pod](v, pods)
	for _, pod := range all {
		if pod.Spec.NodeName != "" && !podrules.HasEnded(pod) && slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
			name, _ := volumeutil.ClaimOf(pod, &volume)
			return name == c.Name
		}) {
			v.warn("its deletion waits, because the pod "+pod.Name+" uses it", "delete the pod, if the claim's data may go",
				v.at(pods, pod.Namespace, pod.Name).change("delete"))
		}
	}
}
