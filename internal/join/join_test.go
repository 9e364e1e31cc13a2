package join_test

import (
	"encoding/json"
	"testing"

	"github.com/holt-project/holt/internal/join"
)

func TestURLOfAnIPv6Address(t *testing.T) {
	for _, address := range []string{"2001:db8::1", "[2001:DB8:0::1]", "https://[2001:db8::1]:6443/"} {
		if got, err := join.URL(address); got != "https://[2001:db8::1]:6443" {
			t.Errorf("%s: got %q, %v", address, got, err)
		}
	}
}

func TestIPv4ClusterKeepsItsReleasedForm(t *testing.T) {
	const released = `{"clusterCIDR":"10.42.0.0/16","serviceCIDR":"10.43.0.0/16","dns":"10.43.0.10","domain":"cluster.local"}`
	var c join.Cluster
	if err := json.Unmarshal([]byte(released), &c); err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(c); string(got) != released || c.ServiceCIDRs().String() != "10.43.0.0/16" {
		t.Errorf("got %s, %v", got, err)
	}
}
