package diagnosis_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestAProgramsOutputStaysOutOfTheCause(t *testing.T) {
	const (
		running = "running: {}"
		killed  = "Container c failed liveness probe, will be restarted"
	)
	exited := func(reason, message string) string {
		return "terminated: {exitCode: 1, reason: " + reason + ", message: '" + message + "'}"
	}
	for name, test := range map[string]struct {
		command, state, reason, event string
		// cause is the end of the cause.
		cause, output string
	}{
		"a termination message": {state: exited("Error", "hunter2"), cause: "(exit code 1)", output: "hunter2"},
		"of a fenced container": {state: exited("Fenced", "hunter2"), cause: "Fenced", output: "hunter2"},
		"after a failed hook": {state: exited("Error", "Container c failed its postStart hook. hunter2"),
			cause: "failed its postStart hook", output: "hunter2"},
		"after a failed probe": {state: exited("Error", killed+". hunter2"), reason: "Unhealthy", event: "Liveness probe failed: no",
			cause: killed + "; Liveness probe failed", output: "no; hunter2"},
		"a failed start": {command: "migrate", state: exited("StartError", "no migrate"), cause: "StartError: no migrate"},
		"a failed start with a variable": {command: "$(PASSWORD)", state: exited("StartError", "no hunter2"),
			cause: "StartError", output: "no hunter2"},
		"a probe's command": {state: running, reason: "Unhealthy", event: "Readiness probe failed: bob:hunter2",
			cause: "Readiness probe failed", output: "bob:hunter2"},
		"a probe that cannot run": {state: running, reason: "Unhealthy", event: "Readiness probe errored and resulted in unknown state: hunter2",
			cause: "unknown state", output: "hunter2"},
		"a probe's response": {state: running, reason: "ProbeWarning", event: "Readiness probe warning: Response body: hunter2",
			cause: "Readiness probe warning", output: "Response body: hunter2"},
		"an HTTP status": {state: running, reason: "Unhealthy", event: "Readiness probe failed: HTTP probe failed with statuscode: 500",
			cause: "statuscode: 500"},
		"more than an HTTP status": {state: running, reason: "Unhealthy", event: "Readiness probe failed: HTTP probe failed with statuscode: 500 hunter2",
			cause: "Readiness probe failed", output: "HTTP probe failed with statuscode: 500 hunter2"},
	} {
		t.Run(name, func(t *testing.T) {
			all := objects{namespaced("v1", "Pod", "p", "spec: {nodeName: a, containers: [{name: c, command: ['"+test.command+"']}]}, "+
				"status: {phase: Running, containerStatuses: [{name: c, state: {"+test.state+"}}]}")}
			if test.event != "" {
				all = append(all, event("Pod", test.reason, test.event))
			}
			f := examinePod(t, diagnosis.Examiner{Survey: true}, all).Findings[0]
			if !strings.HasSuffix(f.Cause, test.cause) || f.Output != test.output || strings.Contains(f.Cause+f.Next, "hunter2") {
				t.Errorf("a survey gets %+v, want the cause %q and the output %q", f, test.cause, test.output)
			}
			wantFinding(t, nil, all, regexp.QuoteMeta(holtapi.Joined(test.cause, test.output))+" => ")
		})
	}
}
