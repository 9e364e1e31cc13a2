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
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/diagnosis"
)

// misleading has phrases that would select other advice if the text counted.
const misleading = "x509: rpc error: not found"

func TestAnEventsReasonChoosesTheAdvice(t *testing.T) {
	for _, c := range []struct {
		event  string
		reason problem.Reason
		next   string
	}{
		{"FailedMount", problem.CSIDriverNotRegistered, "run the driver's DaemonSet"},
		{"FailedMount", problem.NFSClientMissing, "install the nfs-common or nfs-utils"},
		{"FailedMount", problem.NFSAccessDenied, "export the path to the"},
		{"FailedMount", problem.NFSMountFailed, "start the NFS server, make"},
		{"FailedAttachVolume", problem.VolumeAttachedElsewhere, "delete the pod that uses"},
		{"FailedAttachVolume", problem.AttacherTimedOut, "start the driver's attacher"},
		{"FailedAllocateDevices", problem.NotEnoughDevices, "check the device plugin's"},
		{"FailedPrepareDynamicResources", problem.ResourceClaimNotReserved, "recreate the pod without"},
	} {
		t.Run(string(c.reason), func(t *testing.T) {
			all := objects{pod("nodeName: a"), problemEvent(c.event, c.reason, misleading)}
			wantFinding(t, nil, all, " => "+regexp.QuoteMeta(c.next))
		})
	}
}

func waitingPod(state, message string) objects {
	return objects{namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: main, image: holt.local/default/app}]}, status: "+
		"{containerStatuses: [{name: main, state: {waiting: {reason: "+state+", message: '"+message+"'}}}]}")}
}

func TestAWaitingContainersReasonChoosesTheAdvice(t *testing.T) {
	noEvents := func(_ string, key fsm.Key) bool { return key.Resource != "events" }
	for _, c := range []struct {
		reason problem.Reason
		next   string
	}{
		{problem.ImageNotImported, "fix the image name, upload the"},
		{problem.ImageInOtherNamespace, "upload the image to the pod's"},
		{problem.ImageNotPushed, "upload the image with holt push,"},
		{problem.RegistryDeniedNode, "for a static pod, use holt"},
		{problem.RegistryUnavailable, "make sure that the node can reach the servers;"},
		{problem.EnvKeyMissing, "add the key to that object"},
	} {
		t.Run(string(c.reason), func(t *testing.T) {
			pattern := " => " + regexp.QuoteMeta(c.next)
			tagged := problem.Tag(problem.Errorf(c.reason, misleading))
			cause := misleading
			if c.reason == problem.ImageNotPushed { // the agent's message is left out, because it repeats the next step
				cause = "^container main: Failing: image holt.local/default/app not found in the cluster's registry"
			}
			wantFinding(t, noEvents, waitingPod("Failing", tagged), cause+pattern)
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

func TestAMissingKeyIsRecognizedWithoutAReason(t *testing.T) {
	wantFinding(t, nil, waitingPod("Failing", "find key"), " => add the key to that object")
}

func TestAnUnknownReasonFallsBackToTheText(t *testing.T) {
	wantFinding(t, nil, waitingPod("ErrImagePull", "x509 [problem: FromTheFuture]"), "x509 => set ca_file")
}
