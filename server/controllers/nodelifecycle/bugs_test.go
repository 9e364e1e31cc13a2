//go:build seededbugs

package nodelifecycle_test

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// Each mistake in the rules of fencing lets a pod run twice in some partition or storm.
func TestSeededBugs(t *testing.T) {
	for name := range seededbugs.Fencing {
		if err := seededbugs.Enable(name); err != nil {
			t.Fatal(err)
		}
		err := storms(t, 1000)
		if err == nil {
			err = allPartitions(t)
		}
		if err == nil || !strings.Contains(err.Error(), "runs twice") {
			t.Errorf("%s was not found: %v", name, err)
		}
		t.Logf("%s: %v", name, err)
	}
}
