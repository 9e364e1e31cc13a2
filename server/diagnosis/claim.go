package diagnosis

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// claimAdvice matches messages whose wording Kubernetes defines.
var claimAdvice = []advice{
	{"not found", "create the StorageClass, or recreate the PVC with a class that exists (see kubectl get storageclass)"},
	{"no-provisioner", "create a PersistentVolume of that class, with the PVC's size and access modes"},
	{"no storage class is set", "create a matching PersistentVolume, or recreate the PVC with a storageClassName"},
	{"already bound", "create a new PVC that uses another volume, or remove this volume's claimRef if it is safe to reuse its data"},
	{"", "change the StorageClass or the volume as the message says, or recreate the PVC without the requirement that cannot be met"},
}

func (v visit) claim(c *corev1.PersistentVolumeClaim) {
	v.binding(c)
	if len(v.chain) == 0 { // an unfinished import does not keep a pod from being scheduled
		v.unfinishedImport(c, whyapi.Warning)
	}
}

// unfinishedImport reports a claim that no agent will mount. The claim does not show whether the import is still running.
func (v visit) unfinishedImport(c *corev1.PersistentVolumeClaim, severity whyapi.Severity) {
	if !volumedata.ImportUnfinished(c) {
		return
	}
	v.add(severity, "an import has not finished, so no pod can use the PVC",
		"unless the import is still running, stop the pods that use the PVC, and then run holt volume import again; "+
			"to use the PVC with its current data instead, remove its annotation "+transfer.IncompleteAnnotation, "")
}

// importsOf examines the claims of a pod that is scheduled but has not started.
func (v visit) importsOf(pod *corev1.Pod) {
	for next, c := range v.boundClaims(pod) {
		next.unfinishedImport(c, whyapi.Error)
	}
}

func (v visit) binding(c *corev1.PersistentVolumeClaim) {
	v.checked("the claim's binding")
	switch c.Status.Phase {
	case corev1.ClaimBound:
		v.state("is bound to the volume %s", c.Spec.VolumeName)
		pv := volumeutil.Volume(v.View, c.Spec.VolumeName)
		v.localVolume(pv)
		if v.diskImage(pv) == nil {
			v.unchecked("the volume's contents and free space")
		}
		if len(v.chain) == 0 { // a pending resize does not keep a pod from being scheduled
			v.resize(c)
		}
		return
	case corev1.ClaimLost:
		v.state("is lost")
		v.withoutRecord(c.Spec.VolumeName, "has lost its volume "+c.Spec.VolumeName,
			"for a local, sized or replicated volume, "+nextFindData+"; for any other volume, recreate that PersistentVolume")
		return
	}
	v.state("is pending")
	if c.Spec.VolumeName != "" && volumeutil.Volume(v.View, c.Spec.VolumeName) == nil {
		v.withoutRecord(c.Spec.VolumeName, "its volume "+c.Spec.VolumeName+" does not exist",
			"create that PersistentVolume, or recreate the PVC without volumeName if you want an empty volume; "+
				"for a deleted local, sized or replicated volume, "+nextFindData)
		return
	}
	switch e := persistentvolume.Obstacle(v.View, c, v.Now); e.Reason {
	case "", "WaitForPodScheduled":
		v.note("it will get a volume once its pod is scheduled")
	case "WaitForFirstConsumer":
		v.note("it will get a volume once a pod uses it")
	case persistentvolume.HoldReason:
		v.held(c)
	case "Provisioning":
		v.copying(c, e.Message)
	case "ExternalProvisioning":
		v.provisioning(c, e.Message)
	default:
		v.fail(e.Message, adviceForProblem(e.Problem, e.Message, claimAdvice), "")
	}
}

// provisioning explains a claim that waits for an external provisioner. Only the claim's Events show whether
// that provisioner is running.
func (v visit) provisioning(c *corev1.PersistentVolumeClaim, waiting string) {
	const readLog = "check the logs of the StorageClass's provisioner"
	slow := errorIf(v.Now.Sub(c.CreationTimestamp.Time) > slowStart)
	failed := v.lastEvent(c, "ProvisioningFailed")
	began := v.lastEvent(c, "Provisioning")
	switch {
	case failed != nil && failed.Source.Component != persistentvolume.New().Name:
		v.fail(failed.Message, readLog, v.kubectl("describe"))
	case began != nil:
		v.addFinding(whyapi.Finding{Severity: slow, Cause: began.Message, Next: "wait, or " + readLog,
			Command: v.kubectl("describe"), ResolvesItself: true})
	default:
		v.add(slow, whyapi.Joined("no provisioner has responded", waiting),
			"start that provisioner, or recreate the PVC with the \"local\" StorageClass", v.kubectl("describe"))
	}
}

// usersOf reports the pods that keep a claim from being deleted.
func (v visit) usersOf(c *corev1.PersistentVolumeClaim) {
	all, _ := list[*corev1.Pod](v, pods)
	for _, pod := range all {
		if pod.Spec.NodeName == "" { // as in Kubernetes, a pod that has finished or was evicted still protects its claims
			continue
		}
		usesClaim := slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
			name, _ := volumeutil.ClaimOf(pod, &volume)
			return name == c.Name
		})
		if usesClaim {
			v.warn("deletion is blocked because pod "+pod.Name+" still uses it", "delete the pod, if you no longer need the PVC's data",
				v.at(pods, pod.Namespace, pod.Name).change("delete"))
		}
	}
}
