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

func TestAdviceForAContainerThatWasStopped(t *testing.T) {
	const probed = "message: Container c failed liveness probe"
	for name, test := range map[string]struct{ annotations, end, event, want string }{
		"a failed hook":    {end: "message: Container c failed its postStart hook", want: "=> fix the container's postStart hook"},
		"a probe with TLS": {end: probed, event: "server gave HTTP response to HTTPS client", want: "=> set the probe's scheme to HTTP"},
		"a silent probe":   {end: probed, event: "Liveness probe failed: ", want: "exited with an error and printed nothing"},
		"a slow start":     {end: probed, event: "Startup probe failed with connection refused", want: "raising the startupProbe's failureThreshold"},
		"its own limit":    {end: "reason: OOMKilled", want: "memory limit of 32Mi, or make"},
		"a default limit": {annotations: `kubernetes.io/limit-ranger: "LimitRanger plugin set: cpu, memory limit for container c"`,
			end: "reason: OOMKilled", want: "memory limit of 32Mi, which is the default of the namespace's LimitRange"},
	} {
		t.Run(name, func(t *testing.T) {
			all := objects{namespaced("v1", "Pod", "p, annotations: {"+test.annotations+"}",
				"spec: {nodeName: a, containers: [{name: c, resources: {limits: {memory: 32Mi}}}]}, "+
					"status: {phase: Running, containerStatuses: [{name: c, state: {terminated: {exitCode: 137, "+test.end+"}}}]}")}
			if test.event != "" {
				all = append(all, event("Pod", "Unhealthy", test.event))
			}
			wantFinding(t, nil, all, test.want)
		})
	}
}

func TestAContainerThatHasJustExitedWithZeroIsNotStarting(t *testing.T) {
	exited := func(policy string) objects {
		return objects{namespaced("v1", "Pod", "p", "spec: {nodeName: a, restartPolicy: "+policy+", containers: [{name: c}]}, "+
			"status: {phase: Running, containerStatuses: [{name: c, state: {terminated: {exitCode: 0, reason: Completed}}}]}")}
	}
	wantFinding(t, nil, exited("Always"), `container c exited \(exit code 0\).* => make the program run in the foreground`)
	wantFinding(t, nil, exited("OnFailure"), "is finishing")
}
