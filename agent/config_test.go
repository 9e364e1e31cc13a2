package agent

import (
	"net/netip"
	"testing"

	"github.com/holt-project/holt/internal/join"
)

func TestAnExternalAddressMustLieOutsideTheRangesOfTheCluster(t *testing.T) {
	cluster := join.Cluster{ClusterCIDR: netip.MustParsePrefix("10.42.0.0/16"), ServiceCIDR: netip.MustParsePrefix("10.43.0.0/16")}
	for address, isValid := range map[string]bool{"10.42.3.4": false, "10.43.0.1": false, "10.44.0.1": true, "198.51.100.1": true} {
		cfg := Config{ExternalIP: netip.MustParseAddr(address)}
		if err := cfg.checkExternalIPs(cluster); (err == nil) != isValid {
			t.Errorf("%s: %v", address, err)
		}
	}
}
