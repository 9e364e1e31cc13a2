package problem

import (
	"regexp"

	corev1 "k8s.io/api/core/v1"
)

// Annotation is the annotation of an Event that holds its Reason.
const Annotation = "holt.dev/problem"

// OfEvent returns the Event's reason, or "" if it has no annotation.
func OfEvent(e *corev1.Event) Reason { return Reason(e.Annotations[Annotation]) }

// Annotate sets the Event's reason. An empty reason removes the annotation.
func Annotate(e *corev1.Event, reason Reason) {
	if reason == "" {
		delete(e.Annotations, Annotation)
		return
	}
	if e.Annotations == nil {
		e.Annotations = map[string]string{}
	}
	e.Annotations[Annotation] = string(reason)
}

var tagPattern = regexp.MustCompile(` \[problem: ([A-Za-z0-9]+)\]$`)

// Tag returns err's text for a message in a status. If err has a reason, the text ends with " [problem: REASON]".
func Tag(err error) string {
	reason := Of(err)
	if reason == "" {
		return err.Error()
	}
	return err.Error() + " [problem: " + string(reason) + "]"
}

// CutTag returns such a message without its tag, and the reason in that tag.
func CutTag(message string) (string, Reason) {
	match := tagPattern.FindStringSubmatch(message)
	if match == nil {
		return message, ""
	}
	return message[:len(message)-len(match[0])], Reason(match[1])
}
