// Package agent runs the pods that are bound to its node, carries the traffic of Services and sites, and answers DNS
// queries for the cluster. The package itself only wires together the packages below it.
//
//	API -> caches -> pods (shim, image, network) -> status -> API
//	            \--> proxy, dns, sites, silent nodes, routes to other nodes
//	            \--> volumes (disk images, transfers, trash) -> inventory -> the Node's report
//
// An agent is a client of the public API with its node's identity, and knows nothing of Raft. Pods keep running when
// the agent exits or is killed, and the next agent finds them. Run may be called once per process and data directory.
//
// # Start
//
// See agent.go for the full sequence. Each constructor takes the earlier components that it needs, and returns its own.
//
//  1. Lock the data directory, and take the previous agent's sockets before a child process can inherit them.
//  2. Read the node's certificate, or join the cluster. Open the directories for drivers and log collectors. Start gossip and
//     the renewal of the certificate.
//  3. Register the Node, which assigns the pod subnet. A node that has registered before continues without a server
//     after 3 s.
//  4. Create the NetworkPolicy enforcer, and start the caches. No later step waits for them.
//  5. Open the image store, set up the network, and start the proxy. Inherited TCP connections resume here.
//  6. Read the static pods, and the pods' device allocations. Create the pod manager with its fence and the node's
//     health, then the sites and the kubelet port.
//  7. Start all loops. Static pods run at once, and the API's pods when all pods and Services are listed. The proxy lets
//     waiting clients in when it knows all routes. Config.Ready is called when the Nodes are listed. While an upgrade
//     is on trial, it also waits for the site process. The node reports its volumes once their records and the Nodes are listed.
//
// # Stop
//
// When the context of Run ends:
//
//  1. The proxy holds new clients of sites for the next agent. In an upgrade, the agent announces its restart (upgrade.go).
//  2. If the machine is shutting down, the agent waits until its pods have stopped.
//  3. All loops are canceled. Requests on the kubelet port get 2 s, and requests of sites 5 s. Then the site process exits.
//  4. After the last loop has returned, the proxy stores its sockets for the next agent. Then the network, the image store,
//     gossip and the API client are closed, and the data directory is unlocked.
//
// An agent that is still starting, or whose task has failed, skips the first two steps.
package agent
