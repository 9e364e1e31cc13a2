package dualstack_test

import (
	"net/netip"
	"testing"

	"github.com/holt-project/holt/internal/dualstack"
)

func TestIsPublic(t *testing.T) {
	for text, want := range map[string]bool{
		"198.51.100.1": true, "2001:db8::1": true, "172.32.0.1": true,
		"10.0.0.1": false, "172.31.0.1": false, "192.168.1.10": false, "100.100.1.1": false, "198.18.0.1": false,
		"127.0.0.1": false, "169.254.1.1": false, "fd00::1": false, "fe80::1": false, "::ffff:100.64.0.1": false, "0.0.0.0": false,
	} {
		if got := dualstack.IsPublic(netip.MustParseAddr(text)); got != want {
			t.Errorf("IsPublic(%s) = %t", text, got)
		}
	}
}
