package gatewayapi

import (
	"testing"

	"github.com/holt-project/holt/server/controllers/controllertest/bundletest"
)

func TestDefinitionsAreThoseOfTheModule(t *testing.T) {
	bundletest.Check(t, Bundle(), "sigs.k8s.io/gateway-api", "config/crd/standard/gateway.networking.k8s.io_")
}
