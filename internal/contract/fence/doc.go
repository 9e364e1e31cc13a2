// Package fence has the rules that servers and agents share for the pods of StatefulSets, which must not run twice.
// They say which pods are fenced, how long such a pod may run on a node that is cut off, and when another pod may replace it.
//
//	agent:  reads its Node, or has its witnesses vouch; its pods may then run for Term from before the question
//	leader: writes Ready=Unknown into the Node, has the witnesses confirm that, and takes the pods for dead Dead later
//
// A question that gets a yes began before the leader's count. The agent's permit therefore ends before any leader acts,
// without a shared clock. server/controllers/nodehealth/DESIGN.md has the argument.
package fence
