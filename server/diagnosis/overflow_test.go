package diagnosis_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestAStoppedVolumeExplainsWhyItsPodWaits(t *testing.T) {
	stops := overflow.Stops{"v": {Time: time.Unix(0, 0), Used: overflow.Amount{Bytes: 235 << 20}}}
	all := objects{
		object("v1", "Node", "a, annotations: {"+overflow.StopsAnnotation+": '"+stops.Encode()+"'}", `status: {conditions: [{type: Ready, status: "True"}]}`),
		object("v1", "PersistentVolume", "v, annotations: {pv.kubernetes.io/provisioned-by: holt.dev/local, holt.dev/node: a}",
			"spec: {local: {path: /volumes/v}, capacity: {storage: 16Mi}, claimRef: {namespace: default, name: data, uid: PersistentVolumeClaim}}"),
		pod("nodeName: a, " + usesData),
		boundClaim("16Mi", ""),
	}
	wantFinding(t, nil, all, "was filling the disk of node a: it requests 16Mi, and has grown to 235 MiB => free up space.*"+
		"scale a Deployment to 0 and back, delete a CronJob's Jobs, or delete a StatefulSet's pod.* "+
		"kubectl annotate --overwrite pvc/data -n default volumes.holt.dev/resume=1970-01-01T00:00:00Z")
}

func TestAResumedVolumeIsStillAWarning(t *testing.T) {
	c := ct.New(t)
	node := &corev1.Node{}
	node.Name = "a"
	node.Annotations = map[string]string{overflow.StopsAnnotation: overflow.Stops{"v": {Time: time.Unix(0, 0)}}.Encode()}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	claim := myClaim()
	claim.UID = "mine"
	claim.Annotations = map[string]string{overflow.ResumeAnnotation: "1970-01-01T00:00:00Z"}
	pv := &corev1.PersistentVolume{}
	pv.Name = "v"
	pv.Annotations = map[string]string{"pv.kubernetes.io/provisioned-by": "holt.dev/local", "holt.dev/node": "a"}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/v"}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID}
	c.Put(node)
	c.Put(claim)
	c.Put(pv)
	if f := findingWith(t, c, nil, "persistentvolumeclaims", "the disk is still short of space"); f.Severity != holtapi.SeverityWarning {
		t.Errorf("the finding is %+v", f)
	}
}

func TestTheAdviceFitsTheCauseOfAnEviction(t *testing.T) {
	const stopped = "PVC default/emptydir was filling the disk of node a. Next: "
	for message, advice := range map[string]string{
		stopped + "kubectl annotate pvc/emptydir " + overflow.ResumeAnnotation + "=now": "holt why on that PVC",
		stopped + "delete files on the node":                                            "holt why on that PVC",
		`Usage of EmptyDir volume "cache" exceeds the limit "1Mi".`:                     "raise the sizeLimit",
		"Pod ephemeral local storage usage exceeds the total limit of containers 5Mi.":  "raise the ephemeral-storage limit",
		`Container emptydir exceeded its local ephemeral storage limit "5Mi".`:          "raise the ephemeral-storage limit",
		"The node was low on resource: memory. Container emptydir was using 1Gi.":       "raise the pod's requests",
		"Pod was rejected: The node had condition: [DiskPressure].":                     "free up that resource",
	} {
		evicted := namespaced("v1", "Pod", "p", "status: {phase: Failed, reason: Evicted, message: '"+message+"'}")
		wantFinding(t, nil, objects{evicted}, " => .*"+advice)
	}
}
