package composepod

import "strings"

// OwnNamesAnnotation lists, separated by spaces, the names that a pod's /etc/hosts gives the pod's own addresses. Everywhere else,
// they resolve to a cluster IP, which a program cannot bind.
const OwnNamesAnnotation = "holt.dev/own-names"

// OwnNames returns the names in OwnNamesAnnotation.
func OwnNames(annotations map[string]string) []string {
	return strings.Fields(annotations[OwnNamesAnnotation])
}
