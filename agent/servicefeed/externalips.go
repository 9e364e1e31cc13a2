package servicefeed

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// WithAllowedIPs returns the Service without the external IPs that are not allowed. Otherwise any author of a Service
// could capture all pods' traffic to any outside address. s may be nil.
func WithAllowedIPs(s *corev1.Service, allowed dualstack.Prefixes) *corev1.Service {
	if s == nil || len(s.Spec.ExternalIPs) == 0 {
		return s
	}
	kept := *s
	kept.Spec.ExternalIPs = slices.DeleteFunc(slices.Clone(s.Spec.ExternalIPs), func(text string) bool {
		ip, err := netip.ParseAddr(text)
		return err != nil || !allowed.Contains(ip)
	})
	return &kept
}
