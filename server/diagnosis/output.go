package diagnosis

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
)

// Kubernetes has a single field for a node's message and a program's output, in Events and in a container's status. This file
// takes the two apart before they enter a finding. All that Kubernetes' own wording does not account for counts as output.

var (
	// stopCause follows "Container NAME " in the message of a container that its node has stopped.
	stopCause = regexp.MustCompile(`^(failed (liveness|startup) probe|` + problem.TextPostStartFailed + `)(, will be restarted)?`)
	// httpStatus is the whole result of an HTTP probe that has got a response.
	httpStatus = regexp.MustCompile(`^HTTP probe failed with statuscode: \d{3}$`)
)

// splitEvent returns the message of an Event without the output of a probe, and that output.
func splitEvent(reason, message string) (text, output string) {
	if reason != "Unhealthy" && reason != "ProbeWarning" {
		return message, ""
	}
	text, output, hasResult := strings.Cut(message, ":")
	output = strings.TrimSpace(output)
	switch {
	case httpStatus.MatchString(output):
		return message, ""
	case hasResult && output == "":
		return text + ", because its command exited with an error and printed nothing", ""
	}
	return text, output
}

// splitTermination returns the node's part of a termination message, and the rest.
func splitTermination(c *corev1.Container, end *corev1.ContainerStateTerminated) (text, output string) {
	if end.Reason == "StartError" && !expandsCommand(c) { // the program has not run
		return end.Message, ""
	}
	subject := "Container " + c.Name + " "
	rest, hasSubject := strings.CutPrefix(end.Message, subject)
	cause := stopCause.FindString(rest)
	if !hasSubject || cause == "" {
		return "", end.Message
	}
	return subject + cause, strings.TrimPrefix(rest[len(cause):], ". ")
}

// expandsCommand reports whether a variable may be expanded into the program's name, which the error for a failed start quotes.
func expandsCommand(c *corev1.Container) bool {
	words := slices.Concat(c.Command, c.Args)
	return len(words) > 0 && strings.Contains(words[0], "$(")
}

// joinOutputs joins the outputs of two programs, either of which may be empty.
func joinOutputs(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
}

// quoteOutputs moves the output of each finding into its cause. The examination has read it with the caller's permissions.
func (v visit) quoteOutputs() {
	for i := range v.d.Findings {
		f := &v.d.Findings[i]
		f.Cause = holtapi.WithOutput(f.Cause, f.Output)
		f.Output = ""
	}
}
