package e2e

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/holt-project/holt/e2e/harness"
)

// TestPlan compares plans with the applies that follow them. Pods of other tests would change the placement.
func TestPlan(t *testing.T) {
	sideBySide(t, medium)
	runScripts(t, ownCluster(t, harness.Size{Servers: 1, Agents: 2}), testscript.Params{Files: []string{"testdata/plan.txtar"}})
}
