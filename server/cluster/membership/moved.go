package membership

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/peers"
)

// movedAddress validates the new address that the named agent asks for. The request fails while an agent with the same name
// is alive, or while another agent is alive at that address. If a Node or a server already has the address, the request
// must also come from it. These are plain errors, which the agent retries, because they clear once gossip declares the
// other agent dead.
func (h *Handler) movedAddress(r *http.Request, name string) (netip.Addr, error) {
	ctx := r.Context()
	address, err := h.nodeAddress(r.URL.Query().Get(join.RenewAddress))
	if err != nil {
		return address, err
	}
	if err := h.state.Linearize(ctx); err != nil {
		return address, err
	}
	// alive dials an agent that gossip lists as running. The agent counts as alive unless the connection is refused.
	if h.alive(ctx, pki.RoleAgent, name) {
		return address, fmt.Errorf("an agent named %s is still running at another address: if this data directory is a copy, move it aside and "+
			"join with another --name", name)
	}
	from := source(r)
	for _, node := range nodesAt(h.state.View(), address, name) {
		switch {
		case h.alive(ctx, pki.RoleAgent, node):
			return address, fmt.Errorf("%s is the address of the live node %s: give each machine its own address", address, node)
		case from != address:
			return address, fmt.Errorf("%s is the address of the node %s, but the request came from %s: start that node at its "+
				"new address first", address, node, from)
		}
	}
	return address, h.checkAPIAddress(address, from)
}

// checkAPIAddress gives a server's address only to the agent on its machine, and no other address of the API to any agent.
func (h *Handler) checkAPIAddress(address, from netip.Addr) error {
	isServerAddress := slices.ContainsFunc(h.servers(), func(m consensus.Member) bool { return peers.Host(m.Address) == address.String() })
	isTLSSAN := slices.ContainsFunc(h.TLSSANs, func(name string) bool {
		// A DNS name does not parse, and yields the zero address.
		at, _ := netip.ParseAddr(name)
		return at == address
	})
	switch {
	case isServerAddress && from != address:
		return fmt.Errorf("%s is a server's address, but the request came from %s: give this machine another address, "+
			"or if it is that server's machine, list the address first in --join", address, from)
	case h.isExternalAddress(address) && !isServerAddress:
		return rejection{http.StatusBadRequest, fmt.Sprintf("%s is a server's external address: give the machine a different address", address)}
	case isTLSSAN && !isServerAddress:
		return rejection{http.StatusBadRequest, fmt.Sprintf("%s is listed in --tls-san as an API address: give the machine a different address", address)}
	}
	return nil
}

// isExternalAddress reports whether a live server answers at this external address, so that kubeconfigs may point there.
func (h *Handler) isExternalAddress(address netip.Addr) bool {
	o, ok := h.state.View().Get(fsm.Key{Resource: "endpointslices.discovery.k8s.io", Namespace: metav1.NamespaceDefault, Name: "kubernetes"})
	if !ok {
		return false
	}
	servers := nodenet.ExternalServersOf(o.Value.(*discoveryv1.EndpointSlice))
	return slices.Contains(slices.Collect(maps.Values(servers)), address)
}
