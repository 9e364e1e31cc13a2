package sites

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestFirstAddressOfAPodSubnetBelongsToItsNode(t *testing.T) {
	n := &corev1.Node{Spec: corev1.NodeSpec{PodCIDR: "198.51.100.0/24", PodCIDRs: []string{"198.51.100.0/24", "2001:db8:7::/64"}}}
	isNode := IsNodeAddr(func() []*corev1.Node { return []*corev1.Node{n} })
	for text, want := range map[string]bool{"198.51.100.0": true, "2001:db8:7::": true, "198.51.100.77": false} {
		if got := isNode(netip.MustParseAddr(text)); got != want {
			t.Errorf("isNode(%s) = %v", text, got)
		}
	}
}
