package diagnosis_test

import "testing"

func TestAStuckResizeOfAReadyPodIsReported(t *testing.T) {
	const (
		failing = "type: PodResizeInProgress, reason: Error, message: "
		pending = "type: PodResizePending, message: no cpu, reason: "
		command = `.* \$ kubectl edit pod/p.* --subresource=resize$`
	)
	for conditions, want := range map[string]string{
		failing + "limit below current usage": "resize is failing: limit below current usage => set a memory limit above",
		failing + "device busy":               "resize is failing: device busy => change the resources back",
		pending + "Infeasible":                "resize is infeasible on node a: no cpu => lower the requests, or recreate",
		pending + "Deferred":                  "resize is deferred until node a has room: no cpu => lower the requests, or remove",
		// A resize that is merely in progress is not a finding, so the second condition comes first.
		"type: PodResizeInProgress}, {status: 'True', " + pending + "Deferred": "resize is deferred",
	} {
		ready := namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: c}]}, status: {phase: Running, "+
			"containerStatuses: [{name: c, ready: true, state: {running: {}}}], "+
			"conditions: [{type: Ready, status: 'True'}, {status: 'True', "+conditions+"}]}")
		wantFinding(t, nil, objects{ready}, want+command)
	}
}
