package agent

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// withAllowedIPs returns the Service without the external IPs that are not allowed. Otherwise any author of a Service
// could capture all pods' traffic to any outside address. s may be nil.
func withAllowedIPs(s *corev1.Service, allowed dualstack.Prefixes) *corev1.Service {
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

func validateExternalIPs(ranges []string) error {
	for _, text := range ranges {
		if len(dualstack.ValidPrefixes(text)) == 0 {
			return fmt.Errorf("--allowed-external-ips: %q is no range: write it like 203.0.113.0/24, or 203.0.113.7/32", text)
		}
	}
	return nil
}
