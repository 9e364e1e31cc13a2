// Package agent runs the pods that are bound to its node, carries the traffic of Services and sites, and answers the
// cluster's names. It only wires the packages below it.
//
//	API -> caches -> pods (shim, image, network) -> status -> API
//	            \--> proxy, dns, sites, routes to other nodes
//
// An agent is a client of the public API with its node's identity, and knows nothing of Raft. Pods keep running when
// the agent ends or is killed, and the next agent finds them. Run may be called once per process and data folder.
//
// # Start
//
// agent.go has the list. Each constructor takes the earlier parts that it needs, and returns its own part.
//
//  1. Lock the data folder, and take the previous agent's sockets before a child process can inherit them.
//  2. Read the node's certificate, or join the cluster. Open the folders for drivers and log collectors. Start gossip and
//     the renewal of the certificate.
//  3. Register the Node, which gives the pod subnet. A node that was registered before goes on after 3 s without a server.
//  4. Make the enforcer of NetworkPolicies, and start the caches. No later step waits for them.
//  5. Open the image store, set up the network, and start the proxy. Inherited TCP connections go on from here.
//  6. Read the static pods, and the devices that pods have. Make the pod manager with its fence and the node's health, then
//     the sites and the kubelet port.
//  7. Start all loops. Static pods run at once, and the API's pods when all pods and Services are listed. The proxy lets
//     waiting clients in when it knows all routes. Config.Ready is called when the Nodes are listed. In the trial of
//     an upgrade it also waits for the process of sites.
//
// # Stop
//
// When the context of Run ends:
//
//  1. The proxy holds new clients of sites for the next agent. In an upgrade, the agent announces its restart (upgrade.go).
//  2. If the machine is shutting down, the agent waits until its pods have ended.
//  3. All loops are cancelled. Requests on the kubelet port get 2 s, and requests of sites 5 s. Then the process of sites ends.
//  4. After the last loop has returned, the proxy stores its sockets for the next agent. Then the network, the image store,
//     gossip and the API client are closed, and the data folder is unlocked.
//
// An agent that is still starting, or whose task has failed, skips the first two steps.
package agent
