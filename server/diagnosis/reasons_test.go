package diagnosis_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/problem"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/diagnosis"
)

// misleading has phrases that would select other advice if the text counted.
const misleading = "x509: rpc error: not found"

func TestAnEventsReasonGivesTheSameAdviceAsTheOldText(t *testing.T) {
	for _, c := range []struct {
		event         string
		reason        problem.Reason
		oldText, next string
	}{
		{"FailedMount", problem.CSIDriverNotRegistered, "driver name d not found in the list of registered CSI drivers", "run the driver's DaemonSet"},
		{"FailedMount", problem.NFSClientMissing, "the node has no program mount.nfs", "install the nfs-common or nfs-utils"},
		{"FailedMount", problem.NFSAccessDenied, "cannot mount nas:/a: mount.nfs: access denied by server", "export the path to the"},
		{"FailedMount", problem.NFSMountFailed, "cannot mount nas:/a: the server has not answered", "start the NFS server, make"},
		{"FailedAttachVolume", problem.VolumeAttachedElsewhere, "Waiting for detach", "delete the pod that uses"},
		{"FailedAttachVolume", problem.AttacherTimedOut, "timed out waiting for external-attacher", "start the driver's attacher"},
		{"FailedAllocateDevices", problem.NotEnoughDevices, "and 0 are healthy and free", "check the device plugin's"},
		{"FailedPrepareDynamicResources", problem.ResourceClaimNotReserved, "not reserved for the pod", "recreate the pod without"},
	} {
		t.Run(string(c.reason), func(t *testing.T) {
			annotated := namespaced("v1", "Event", "e, annotations: {"+problem.Annotation+": "+string(c.reason)+"}",
				"involvedObject: {uid: Pod}, type: Warning, reason: "+c.event+", message: '"+misleading+"'")
			pattern := " => " + regexp.QuoteMeta(c.next)
			wantFinding(t, nil, objects{pod("nodeName: a"), annotated}, pattern)
			wantFinding(t, nil, objects{pod("nodeName: a"), event("Pod", c.event, c.oldText)}, pattern)
		})
	}
}

func waitingPod(state, message string) objects {
	return objects{namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: main, image: holt.local/default/app}]}, status: "+
		"{containerStatuses: [{name: main, state: {waiting: {reason: "+state+", message: '"+message+"'}}}]}")}
}

func TestAWaitingContainersReasonGivesTheSameAdviceAsTheOldText(t *testing.T) {
	noEvents := func(_ string, key fsm.Key) bool { return key.Resource != "events" }
	for _, c := range []struct {
		reason        problem.Reason
		oldText, next string
	}{
		{problem.ImageNotImported, "not imported on this node", "fix the image name, upload the"},
		{problem.ImageInOtherNamespace, "only for pods of its namespace", "upload the image to the pod's"},
		{problem.ImageNotPushed, "not found on the servers", "upload the image with holt push,"},
		{problem.RegistryUnsupported, "upgrade all servers", "upgrade all servers, and then upload"},
		{problem.RegistryDeniedNode, "the servers refuse this node", "for a static pod, use holt"},
		{problem.RegistryUnavailable, "no server gives the image", "make sure that the node can reach the servers;"},
		{problem.EnvKeyMissing, "find key", "add the key to that object"},
	} {
		t.Run(string(c.reason), func(t *testing.T) {
			pattern := " => " + regexp.QuoteMeta(c.next)
			tagged := problem.Tag(problem.Errorf(c.reason, misleading))
			cause := misleading
			if c.reason == problem.ImageNotPushed { // the agent's message is left out, because it repeats the next step
				cause = "^container main: Failing: image holt.local/default/app not found in the cluster's registry"
			}
			wantFinding(t, noEvents, waitingPod("Failing", tagged), cause+pattern)
			wantFinding(t, noEvents, waitingPod("Failing", c.oldText), pattern)
		})
	}
}

func TestAMissingImageIsNotBlamedOnTheContainerIfAVolumeHasAnImageToo(t *testing.T) {
	all := waitingPod("ErrImagePull", problem.Tag(problem.Errorf(problem.ImageNotPushed, "assets:1 was not found")))
	all[0] = strings.Replace(all[0], "nodeName: a,", "nodeName: a, volumes: [{name: v, image: {reference: holt.local/default/assets:1}}],", 1)
	wantFinding(t, nil, all, "^container main: ErrImagePull: assets:1 was not found => upload the image")
}

func TestAPodThatFullServersReject(t *testing.T) {
	const text = "no room on server-1"
	rejection := problem.Wrap(problem.ServerDiskFull, apierrors.NewServiceUnavailable(text))
	for _, hasEvent := range []bool{true, false} {
		c := ct.New(t)
		c.Reject = func(obj fsm.Value) error {
			if _, isPod := obj.(*corev1.Pod); isPod {
				return rejection
			}
			return nil
		}
		labels := map[string]string{"app": "mine"}
		c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"}, Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "v1")}})
		deployments := c.Loop(deployment.New())
		sets := c.Loop(replicaset.New())
		for range 3 {
			deployments.Step()
			sets.Step()
		}
		if !hasEvent { // the Deployment's condition outlasts it
			for _, e := range ct.List[*corev1.Event](c) {
				c.Remove(e)
			}
		}
		x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
		app, _ := x.View.Get(fsm.Key{Resource: "deployments.apps", Namespace: "default", Name: "mine"})
		findings := x.Examine(t.Context(), app).Findings
		if len(findings) != 1 || findings[0].Cause != text || !strings.HasPrefix(findings[0].Next, "free up space") {
			t.Errorf("with an Event %v: got %+v", hasEvent, findings)
		}
	}
}

func TestAnUnknownReasonFallsBackToTheText(t *testing.T) {
	wantFinding(t, nil, waitingPod("ErrImagePull", "x509 [problem: FromTheFuture]"), "x509 => set ca_file")
}
