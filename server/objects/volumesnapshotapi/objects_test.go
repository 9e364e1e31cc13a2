package volumesnapshotapi

import (
	"testing"

	"github.com/holt-project/holt/server/controllers/controllertest/bundletest"
)

func TestDefinitionsAreThoseOfTheModule(t *testing.T) {
	bundletest.Check(t, Bundle(), "github.com/kubernetes-csi/external-snapshotter/client/v8", "config/crd/snapshot.storage.k8s.io_")
}
