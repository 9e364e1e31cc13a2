package gateway

import (
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
)

// TestConformance tests the features that the GatewayClass lists in its status.
func TestConformance(t *testing.T) { conformance.RunConformance(t) }
