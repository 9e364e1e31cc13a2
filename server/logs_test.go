package server_test

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit"
)

func TestNodesLearnWhetherHistoryIsOff(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	for _, c.NoHistory = range []bool{true, false} {
		stop := run(t, c)
		cl := api(t, c)
		testkit.Await(t, "the label to follow the flag", func() bool {
			view, err := cl.Fetch(t.Context(), "/apis/discovery.k8s.io/v1/endpointslices?view=peer")
			return err == nil && strings.Contains(string(view), podlogs.OffLabel) == c.NoHistory
		})
		stop()
	}
}
