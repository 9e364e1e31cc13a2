package node

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// withExtended returns the measured resources together with the extended resources, such as example.com/dongle, of the Node's
// present list. Administrators and other programs may have written them.
func withExtended(measured, present corev1.ResourceList) corev1.ResourceList {
	all := measured.DeepCopy()
	for name, amount := range present {
		if strings.Contains(string(name), "/") {
			all[name] = amount
		}
	}
	return all
}
