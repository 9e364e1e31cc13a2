package ports

// Ports between the machines of a cluster.
const (
	// API is the default TCP port of a server, for the API, joining and Raft.
	API = 6443
	// Gossip is the default TCP and UDP port of the gossip. An agent on a server's machine uses the next port.
	Gossip = 7946
	// Kubelet is the TCP port on which an agent serves logs, exec, port-forward and metrics.
	Kubelet = 10250
	// VXLAN is the UDP port of the overlay (RFC 7348).
	VXLAN = 4789
	// WireGuard is the UDP port of encrypted pod traffic. It avoids the usual 51820, which an administrator's VPN may use.
	WireGuard = 51872
	// FirstMirror and LastMirror bound the TCP ports of replicated volumes. Both belong to the range.
	FirstMirror = 17000
	LastMirror  = 19999
)

// Ports for clients and pods.
const (
	// Console is the default TCP port on which servers serve the console.
	Console = 6444
	// DNS is the port of cluster DNS and of upstream resolvers.
	DNS = 53
	// HTTP and HTTPS are the ports on which nodes serve Ingresses, and on which a CA validates ACME challenges.
	HTTP  = 80
	HTTPS = 443
	// FirstNodePort and LastNodePort bound the range of NodePorts. Both belong to the range.
	FirstNodePort = 30000
	LastNodePort  = 32767
)
