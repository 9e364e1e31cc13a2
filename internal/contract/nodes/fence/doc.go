// Package fence has the rules that servers and agents share for the pods of StatefulSets, which must not run twice.
// They say which pods are fenced, how long such a pod may run on a node that is cut off, and when another pod may replace it.
//
//	agent:  reads its Node, or has its witnesses vouch; its pods may then run for Term from before the question
//	leader: writes Ready=Unknown into the Node, has the witnesses confirm that, and treats the pods as dead once Dead has passed
//
// An agent only gets a yes to a question that it asked before the leader started counting. Its permit therefore expires
// before any leader acts, and no shared clock is needed. See server/controllers/nodehealth/DESIGN.md for the full argument.
package fence
