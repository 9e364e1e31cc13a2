package diagnosis

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// claimAdvice matches messages whose wording Kubernetes defines.
var claimAdvice = []advice{
	{"not found", "create the StorageClass, or recreate the PVC with a class that exists (see kubectl get storageclass)"},
	{"no-provisioner", "create a PersistentVolume of that class, with the PVC's size and access modes"},
	{"no storage class is set", "create a matching PersistentVolume, or recreate the PVC with a storageClassName"},
	{"already bound", "if the volume's former PVC is gone and this one should get its data, remove the volume's claimRef; " +
		"otherwise create a new PVC without volumeName, which starts empty"},
	{"", "change the StorageClass or the volume as the message says, or recreate the PVC without the requirement that cannot be met"},
}

func (v visit) claim(c *corev1.PersistentVolumeClaim) {
	v.binding(c)
	if len(v.chain) == 0 && !v.Survey { // a survey reports the namespace once
		v.unfinishedRestore(c.Namespace)
	}
	switch {
	case len(v.chain) == 0: // a missing backup does not keep a pod from being scheduled
		v.unfinishedImport(c, holtapi.SeverityWarning, stopPodsAndImport)
		v.claimBackups(c)
	case volumebackup.IsRestoring(c):
		v.restoreOfUnscheduled(c)
	case c.Status.Phase == corev1.ClaimBound:
		v.unfinishedImport(c, holtapi.SeverityError, importAgain)
	}
}

// unfinishedRestore must come before unfinishedImport, because a restore of the namespace sets the same mark on its claims.
func (v visit) unfinishedRestore(namespace string) {
	if restore := savednamespace.HalfRestored(v.View, namespace); restore != nil {
		v.warn("its namespace "+restore.Cause, restore.Next, restore.Command)
	}
}

const (
	importAgain       = "run holt volume import again"
	stopPodsAndImport = "stop the pods that use the PVC if they have a node, and then " + importAgain
)

// unfinishedImport reports a claim that no agent will mount. The claim does not show whether the import is still running.
func (v visit) unfinishedImport(c *corev1.PersistentVolumeClaim, severity holtapi.Severity, fix string) {
	if !volumebackup.AwaitsImport(c) {
		return
	}
	v.add(severity, "an import has not finished, so no pod can use the PVC",
		"unless the import is still running, "+fix+"; "+
			"to use the PVC with its current data instead, remove its annotation "+transfer.IncompleteAnnotation, "")
}

// importsOf examines the imports and restores into the claims of a pod that is scheduled but has not started.
func (v visit) importsOf(pod *corev1.Pod) {
	for next, c := range v.boundClaims(pod) {
		next.unfinishedImport(c, holtapi.SeverityError, stopPodsAndImport)
		if volumebackup.IsRestoring(c) {
			next.restore(c)
		}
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
		v.addFinding(holtapi.Finding{Severity: slow, Cause: began.Message, Next: "wait, or " + readLog,
			Command: v.kubectl("describe"), ResolvesItself: true})
	default:
		v.add(slow, holtapi.Joined("no provisioner has responded", waiting),
			"start that provisioner, or recreate the PVC with the \"local\" StorageClass", v.kubectl("describe"))
	}
}

// usersOf reports the pods that keep a claim from being deleted, after saying what the deletion will do to the data.
func (v visit) usersOf(c *corev1.PersistentVolumeClaim) {
	var users []*corev1.Pod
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
			users = append(users, pod)
		}
	}
	if len(users) == 0 {
		return
	}
	next := v.dataAfterDeletion(c)
	for _, pod := range users {
		v.warn("deletion is blocked because pod "+pod.Name+" still uses it", next, v.at(pods, pod.Namespace, pod.Name).change("delete"))
	}
}

// dataAfterDeletion warns if the deletion of a claim will delete its data, and says how to keep it. It returns the next step
// for a pod that blocks the deletion.
func (v visit) dataAfterDeletion(c *corev1.PersistentVolumeClaim) (next string) {
	pv := volumeutil.Volume(v.View, c.Spec.VolumeName)
	if pv == nil || !volumeutil.Reserves(pv, c) {
		return "delete the pod, if you no longer need the PVC's data"
	}
	attach := "remove the volume's claimRef and create a PVC with volumeName: " + pv.Name
	if volumeutil.IsBuiltIn(pv) {
		attach = fmt.Sprintf("run: holt volume adopt %s %s -n %s", pv.Name, c.Name, c.Namespace)
	}
	attach = "to use the data again once the PVC is gone, " + attach
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		return "the data will be kept, because the volume's reclaim policy is Retain, so you can delete the pod; " + attach
	}
	retain := ""
	if !v.Survey { // as in change
		retain = "kubectl patch pv " + pv.Name + ` -p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}'`
	}
	v.warn("once no pod uses the PVC, "+v.fateOfData(pv),
		"to keep the data, set the reclaim policy of volume "+pv.Name+" to Retain before the pods stop; "+attach, retain)
	return "delete the pod, but only after you have set the reclaim policy to Retain, or if you no longer need the PVC's data"
}

// fateOfData says what happens to the data of a volume that is not retained, when its claim is gone.
func (v visit) fateOfData(pv *corev1.PersistentVolume) string {
	if !volumeutil.IsBuiltIn(pv) {
		return fmt.Sprintf("its data may be erased immediately, because the volume's reclaim policy is %s",
			pv.Spec.PersistentVolumeReclaimPolicy)
	}
	if volumedata.LabelOf(pv).Ephemeral {
		return "its data will be erased immediately, because ephemeral volumes skip the trash"
	}
	setting, trashIsOn := v.View.Get(fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName})
	if !trashIsOn {
		return "its data will be erased immediately, because the trash is off"
	}
	keep, _ := volumedata.KeepOf(setting.Value.(*corev1.ConfigMap)) // the nodes also use the default if the setting is invalid
	return fmt.Sprintf("its data will go to the trash, and be erased after %s, or sooner if its node runs short of space",
		duration.HumanDuration(keep))
}
