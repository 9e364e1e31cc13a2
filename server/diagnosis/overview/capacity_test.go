package overview

import (
	"slices"
	"testing"

	"github.com/holt-project/holt/fsm"
)

func TestAStateNearItsLimitOrTheMemory(t *testing.T) {
	report := func(state, memory int64) Input {
		in := input(cluster(t))
		st := fsm.Stats{ObjectBytes: state << 20, LimitBytes: 1000 << 20}
		in.Servers[0].Problems = slices.Concat(StateProblems(st), MemoryProblems(st, memory<<20))
		return in
	}
	wantProblems(t, report(740, 1500))
	wantProblems(t, report(740, 0))
	wantProblems(t, report(750, 4000), "warning server/s1: the cluster's state has reached 75% of its limit; delete objects that you "+
		"do not need, such as old Helm revisions $ "+largestKinds)
	wantProblems(t, report(999, 4000), "error server/s1: the cluster's state is full (99% of its limit): most writes fail, but pods on "+
		"lost nodes are still replaced; delete objects that you do not need $ "+largestKinds)
	wantProblems(t, report(300, 512), "warning server/s1: the cluster's state takes about 300 MiB of the 512 MiB of memory that this "+
		"server may use; add memory, or delete objects that you do not need $ "+largestKinds)
}
