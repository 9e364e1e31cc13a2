package membership

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/peers"
)

// claim returns the machine ID of a joining agent, unless the name or the address belongs to another machine.
func (h *Handler) claim(v fsm.View, trust pki.Trust, req join.Request, from netip.Addr) (string, error) {
	address, _ := netip.ParseAddr(req.Address) // subject has checked it
	machine, proven := earlierMachine(v, trust, req)
	if !proven && isTaken(v, req.Name, trust.ClusterID()) {
		return "", rejection{http.StatusConflict, auth.NameTaken(req.Name)}
	}
	for _, server := range h.servers() {
		if server.Name == req.Name && peers.Host(server.Address) != address.String() && !proven {
			return "", rejection{http.StatusConflict, fmt.Sprintf("%q is the name of the server at %s, and only an agent at that "+
				"address can use that name: choose another with --name", req.Name, peers.Host(server.Address))}
		}
	}
	if h.local { // all requests come from 127.0.0.1
		from = address
	}
	if err := h.checkAPIAddress(address, from); err != nil {
		return "", rejection{http.StatusForbidden, err.Error()}
	}
	other := nodesAt(v, address, req.Name)
	if len(other) > 0 && from != address {
		return "", rejection{http.StatusConflict, fmt.Sprintf("%s is the address of the node %s, but the request came from %s: "+
			"give this machine another address or, if that node's machine is gone for good, run: kubectl delete node %[2]s", address, other[0], from)}
	}
	if machine == "" {
		machine = pki.NewMachineID(trust.ClusterID())
	}
	return machine, nil
}

// earlierMachine reports whether the request proves that its sender holds the name, and returns the sender's machine ID. A
// proof that fails verification, or whose certificate is revoked, counts as no proof.
func earlierMachine(v fsm.View, trust pki.Trust, req join.Request) (machine string, proven bool) {
	if req.Proof == nil {
		return "", false
	}
	cert, err := req.Proof.Verify(trust, req.CSR)
	if err != nil || !IsAgent(cert) {
		return "", false
	}
	sameName := cert.Subject.CommonName == usernames.NodePrefix+req.Name
	if !sameName || auth.Refusal(v, trust.ClusterID(), cert) != nil {
		return "", false
	}
	return pki.MachineID(cert), true
}

// isTaken reports whether an agent of this cluster has registered the Node. A Node that an administrator created is free,
// and so is a Node from another cluster's backup.
func isTaken(v fsm.View, name, clusterID string) bool {
	o, ok := v.Get(fsm.Key{Resource: "nodes", Name: name})
	if !ok {
		return false
	}
	node := o.Value.(*corev1.Node)
	if machine := node.Annotations[pki.MachineAnnotation]; machine != "" {
		return pki.OfCluster(machine, clusterID)
	}
	return node.Status.NodeInfo.KubeletVersion != ""
}

// nodesAt returns the names of the Nodes that have the address, other than the Node called except. Outside nodes do not count,
// because two homes may use the same addresses, and servers know such a node by its name.
func nodesAt(v fsm.View, address netip.Addr, except string) (names []string) {
	for o := range v.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		if o.Name != except && !nodenet.IsOutside(node) && slices.Contains(dualstack.NodeAddrs(node), address) {
			names = append(names, o.Name)
		}
	}
	return names
}

// source returns the address that a request came from. The zero value is no node's address.
func source(r *http.Request) netip.Addr {
	from, _ := netip.ParseAddrPort(r.RemoteAddr)
	return from.Addr().Unmap()
}
