package e2e

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestSmoke is the one test with a cluster in make test. It goes once through what a user does in the first days.
func TestSmoke(t *testing.T) {
	alone(t)
	runScripts(t, ownCluster(t, usual), testscript.Params{Files: []string{"testdata/smoke.txtar"}})
}
