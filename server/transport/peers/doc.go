// Package peers finds and reaches the other servers and the agents of a cluster.
//
// Transport and Agents make requests to them, through its tunnel in the case of an outside node.
// An AgentPool tells the node controllers which agents are alive. It uses
// gossip, and the agents' connections to all servers. The functions derive addresses from the Raft members and the Nodes.
//
// Any goroutine may use everything here.
package peers
