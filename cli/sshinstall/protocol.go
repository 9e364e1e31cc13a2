package sshinstall

import "net/netip"

// protocolVersion changes whenever a laptop and a machine of different releases would misunderstand each other.
const protocolVersion = 1

// Facts describes a machine, and what Holt has left on it.
type Facts struct {
	// Name is the name that the machine has, or would have, in a cluster.
	Name string `json:"name"`
	// Addresses begins with the address of the default route, and has no addresses of the other IP family.
	Addresses []netip.Addr `json:"addresses"`
	// Obstacle explains why Holt cannot be installed now. It is usually empty.
	Obstacle string `json:"obstacle"`
	// Service is nil on a machine without Holt.
	Service *Service `json:"service"`
}

// Service is the server or the agent that is configured on a machine.
type Service struct {
	Role     string `json:"role"`
	RunsPods bool   `json:"runsPods"`
	Running  bool   `json:"running"`
	// Version is the version of the running process, if it is known.
	Version string `json:"version"`
	// ClusterID is empty until the service has created or joined a cluster.
	ClusterID    string `json:"clusterID"`
	AuthorityPEM []byte `json:"authorityPEM"`
	Lineage      []byte `json:"lineage"`
	// Joins is true if the service is configured to join a cluster instead of creating one.
	Joins bool `json:"joins"`
	// TokenFingerprint identifies the CA of the cluster that issued the service's token.
	TokenFingerprint string `json:"tokenFingerprint"`

	// The remaining fields describe a server.
	Address     netip.Addr `json:"address"`
	Port        uint16     `json:"port"`
	ExternalIP  netip.Addr `json:"externalIP"`
	ExternalAPI bool       `json:"externalAPI"`
	TLSNames    []string   `json:"tlsNames"`
	Kubeconfig  string     `json:"kubeconfig"`
}

// Status lists the machines of a cluster.
type Status struct {
	// Servers maps each server's name to the reason why it does not count toward the quorum, or to "" if it does.
	Servers map[string]string `json:"servers"`
	// Nodes maps each node's name to the reason why it is not Ready, or to "" if it is.
	Nodes map[string]string `json:"nodes"`
}

// Command is one run of holt on a machine.
type Command struct {
	Args  []string `json:"args"`
	Input string   `json:"input"`
	// Installed selects the machine's own holt instead of the one that the laptop has sent.
	Installed bool `json:"installed"`
}

// Output is the result of a Command.
type Output struct {
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	Failed bool   `json:"failed"`
}

// The operations of a session.
const (
	opDescribe = "describe"
	opStatus   = "status"
	opRun      = "run"
	opListen   = "listen"
	opUnlisten = "unlisten"
	opProbe    = "probe"
)

type request struct {
	Op      string  `json:"op"`
	Command Command `json:"command,omitzero"`
	// Target is what to probe. To listen, only its port and its nonce matter.
	Target target `json:"target,omitzero"`
}

// response answers a request. A session also begins with one, which has only Protocol and Version.
type response struct {
	Protocol int    `json:"protocol,omitzero"`
	Version  string `json:"version,omitzero"`
	Error    string `json:"error,omitzero"`
	Facts    Facts  `json:"facts,omitzero"`
	Status   Status `json:"status,omitzero"`
	Output   Output `json:"output,omitzero"`
	// Source is the machine's own address in the connection of a successful probe.
	Source netip.Addr `json:"source,omitzero"`
}
