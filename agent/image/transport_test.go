package image

import (
	"errors"
	"testing"
)

// The check is called without a dialer, so a fault in it sends no packet to an address that the test does not own.
func TestWhichAddressesARegistryMayName(t *testing.T) {
	for address, refused := range map[string]bool{
		"169.254.0.7:443": true, "[fe80::7]:443": true, "[::]:443": true, "[::1]:443": true, "192.0.2.7:443": false,
	} {
		if err := blockLocalAddresses("tcp", address, nil); errors.Is(err, errBlocked) != refused {
			t.Errorf("%s: %v", address, err)
		}
	}
}
