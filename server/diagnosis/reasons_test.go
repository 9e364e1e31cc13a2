package diagnosis_test

import (
	"regexp"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/problem"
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

func TestAnUnknownReasonFallsBackToTheText(t *testing.T) {
	wantFinding(t, nil, waitingPod("ErrImagePull", "x509 [problem: FromTheFuture]"), "x509 => set ca_file")
}
