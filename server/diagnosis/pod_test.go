package diagnosis_test

import "testing"

func TestAFailedMountExplainsWhyAPodWithADeadShimStaysDown(t *testing.T) {
	const exit = "{terminated: {exitCode: 137, reason: ShimDied}}"
	for _, state := range []string{"state: " + exit, "state: {waiting: {reason: ContainerCreating}}, lastState: " + exit} {
		down := namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: c}]}, "+
			"status: {phase: Running, containerStatuses: [{name: c, "+state+"}]}")
		wantFinding(t, nil, objects{down, event("Pod", "FailedMount", "device or resource busy")}, "FailedMount: device or resource busy => ")
	}
}
