package gateway

import (
	"testing"

	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// The proxy decodes a rule's path. Decoded twice, this one would match "/a%20b".
func TestPathsKeepTheirEscapes(t *testing.T) {
	if m, err := pathMatch(v1.HTTPPathMatch{Value: new("/a%2520b")}); err != nil || m.Path != "/a%2520b" {
		t.Error(m.Path, err)
	}
}
