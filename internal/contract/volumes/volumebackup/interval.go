package volumebackup

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// IntervalAnnotation of a Namespace is the time between its recovery points, such as 15m, 12h or 7d, or else "never".
const IntervalAnnotation = "volumes.holt.dev/backup-interval"

// maxInterval bounds an interval, so that sums of intervals fit into a time.Duration.
const maxInterval = maxKeep * Day

// IntervalFor returns the interval that a value of IntervalAnnotation gets within the policy's bounds. Zero stands for never. If the
// value is invalid, the error comes with the fallback.
func (p Policy) IntervalFor(text string, fallback time.Duration) (time.Duration, error) {
	if text == "never" {
		return p.MaxInterval, nil
	}
	interval, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days int
		days, err = strconv.Atoi(number)
		interval = time.Duration(min(max(days, 0), maxKeep)) * Day
	}
	if err != nil || interval <= 0 {
		return fallback, fmt.Errorf("the namespace's annotation %s is ignored, because %.20q is not an interval; use a value such as 15m, 12h, 7d or never",
			IntervalAnnotation, text)
	}
	if p.MaxInterval > 0 {
		interval = min(interval, p.MaxInterval)
	}
	return max(min(interval, maxInterval), p.MinInterval), nil
}

// IsSystemNamespace reports whether a namespace belongs to the cluster's state, and therefore gets no recovery points.
func IsSystemNamespace(name string) bool {
	return name == metav1.NamespaceSystem || name == metav1.NamespacePublic || name == "kube-node-lease"
}
