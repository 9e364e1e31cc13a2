package status

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
)

// tunnelProblems reports the outside nodes that are ready, but have no tunnel to this server, which has run since started. It is for
// followers, because the leader gives such a Node a condition.
func tunnelProblems(v fsm.View, isMissing func(node string) bool, started, now time.Time) []holtapi.OwnProblem {
	if now.Sub(started) < agenttunnel.MissingAfter {
		return nil
	}
	var missing []string
	for o := range v.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		if !nodenet.IsOutside(node) || !podrules.NodeReady(node) {
			continue
		}
		readyFor := now.Sub(podrules.NodeReadyCondition(node).LastTransitionTime.Time)
		if readyFor >= agenttunnel.MissingAfter && isMissing(node.Name) {
			missing = append(missing, node.Name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	nodes := "the outside node " + missing[0]
	if len(missing) > 1 {
		nodes += fmt.Sprintf(" and %d more", len(missing)-1)
	}
	return []holtapi.OwnProblem{{
		Severity: holtapi.SeverityWarning,
		Reason: "has no tunnel from " + nodes + ", so logs and exec for the pods there fail through this server; " +
			"check that the node can reach this server's API port",
		Command: "journalctl -u 'holt@*'   # on " + missing[0],
	}}
}
