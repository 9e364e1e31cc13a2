package serviceproxy

import (
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// AllPortsAnnotation, with the value "true", makes a Service's cluster IP forward every TCP and UDP port to the same port of a
	// pod in the pod network. Such a Service needs no ports. One that it lists with a different targetPort is translated as usual.
	AllPortsAnnotation = "holt.dev/all-ports"

	// FallbackPortsAnnotation gives the target ports of the pods that lack a named targetPort. Its value is a list such as
	// "http=8080,dns=53", in which each name is that of a port of the Service.
	FallbackPortsAnnotation = "holt.dev/fallback-ports"
)

// ForwardsAllPorts reports whether a Service has AllPortsAnnotation. The Service may be nil.
func ForwardsAllPorts(s *corev1.Service) bool {
	return s != nil && s.Annotations[AllPortsAnnotation] == "true"
}

// FallbackPort returns the number that FallbackPortsAnnotation has for a port of the Service. It ignores an invalid number.
func FallbackPort(s *corev1.Service, portName string) (int32, bool) {
	for entry := range strings.SplitSeq(s.Annotations[FallbackPortsAnnotation], ",") {
		if name, text, _ := strings.Cut(entry, "="); name == portName {
			number, err := strconv.ParseUint(text, 10, 16)
			return int32(number), err == nil && number > 0
		}
	}
	return 0, false
}
