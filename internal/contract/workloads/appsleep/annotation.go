package appsleep

import (
	"fmt"
	"time"
)

const (
	// Annotation says for how long a workload must have had no connections before its pods stop.
	Annotation = "holt.dev/sleep-after"
	// MinAfter is the shortest such time. Conditions have a precision of a second, and their times tell one sleep from the next.
	MinAfter = time.Second

	// SupportAnnotation of a Node has its agent's version. Without it, a leader of v0.4.0 wakes all sleeping apps, and package
	// compat takes the agent for too old.
	SupportAnnotation = "holt.dev/sleep-support"
)

// IsRequested reports whether a workload's annotations ask for it to sleep.
func IsRequested(annotations map[string]string) bool {
	_, isSet := annotations[Annotation]
	return isSet
}

// ParseAfter parses the value of Annotation.
func ParseAfter(text string) (time.Duration, error) {
	after, err := time.ParseDuration(text)
	if err != nil || after < MinAfter {
		return 0, fmt.Errorf("%.40q is not a duration of at least %s; write one with the units s, m or h, such as 10m", text, MinAfter)
	}
	return after, nil
}
