package overview

import (
	"fmt"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

const (
	// A server warns when the state reaches stateWarnPercent of its limit. At stateFullPercent, writes are about to fail.
	stateWarnPercent = 75
	stateFullPercent = 99
	// memoryPercent is the share of a server's memory that the state may take without a warning. Garbage and
	// requests need memory too, and a server that loads the leader's snapshot holds two states.
	memoryPercent = 50

	largestKinds = "kubectl get --raw /metrics | grep ^apiserver_storage_objects"
)

// StateProblems reports whether the cluster's state is near its limit.
func StateProblems(st fsm.Stats) []holtapi.OwnProblem {
	switch percent := 100 * st.ObjectBytes / st.LimitBytes; {
	case percent >= stateFullPercent:
		return []holtapi.OwnProblem{{Severity: holtapi.SeverityError,
			Reason: fmt.Sprintf("the cluster's state is full (%d%% of its limit): most writes fail, but pods on "+
				"lost nodes are still replaced; delete objects that you do not need", percent), Command: largestKinds}}
	case percent >= stateWarnPercent:
		return []holtapi.OwnProblem{{Severity: holtapi.SeverityWarning,
			Reason: fmt.Sprintf("the cluster's state has reached %d%% of its limit; delete objects that you "+
				"do not need, such as old Helm revisions", percent), Command: largestKinds}}
	}
	return nil
}

// MemoryProblems reports whether the state is too large for a server that may use memory bytes. 0 stands for unknown.
func MemoryProblems(st fsm.Stats, memory int64) []holtapi.OwnProblem {
	if memory <= 0 || 100*st.ObjectBytes/memory < memoryPercent {
		return nil
	}
	return []holtapi.OwnProblem{{Severity: holtapi.SeverityWarning,
		Reason: fmt.Sprintf("the cluster's state takes about %d MiB of the %d MiB of memory that this server "+
			"may use; add memory, or delete objects that you do not need", st.ObjectBytes>>20, memory>>20), Command: largestKinds}}
}
