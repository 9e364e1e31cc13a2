package membership

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/peers"
)

// movedAddress returns the address that the named agent asks for, if it may have it. It may not while an agent of its name
// lives, or another agent at that address. An address that a Node or a server has must also be the request's source.
// These errors are no refusals, because they pass when gossip gives the other agent up.
func (h *Handler) movedAddress(r *http.Request, name string) (netip.Addr, error) {
	ctx := r.Context()
	address, err := h.nodeAddress(r.URL.Query().Get(join.RenewAddress))
	if err != nil {
		return address, err
	}
	if err := h.state.Linearize(ctx); err != nil {
		return address, err
	}
	if h.alive(ctx, pki.RoleAgent, name) {
		return address, fmt.Errorf("an agent %s still lives at another address: if this data folder is a copy, move it aside and "+
			"join with another --name", name)
	}
	from := source(r)
	for _, node := range nodesAt(h.state.View(), address, name) {
		switch {
		case h.alive(ctx, pki.RoleAgent, node):
			return address, fmt.Errorf("%s is the address of the live node %s: give each machine its own", address, node)
		case from != address:
			return address, fmt.Errorf("%s is the address of the node %s, and the request came from %s: start that node at its "+
				"new address first", address, node, from)
		}
	}
	return address, h.checkAPIAddress(address, from)
}

// checkAPIAddress gives a server's address only to the agent on its machine, and no other address of the API to any agent.
func (h *Handler) checkAPIAddress(address, from netip.Addr) error {
	ofServer := slices.ContainsFunc(h.servers(), func(m consensus.Member) bool { return peers.Host(m.Address) == address.String() })
	ofClients := slices.ContainsFunc(h.TLSSANs, func(name string) bool {
		at, _ := netip.ParseAddr(name)
		return at == address
	})
	switch {
	case ofServer && from != address:
		return fmt.Errorf("%s is a server's address, and the request came from %s: only an agent on that server's machine gets it, "+
			"with that address first in --join", address, from)
	case ofClients && !ofServer:
		return refusal{http.StatusBadRequest, fmt.Sprintf("%s is an address of the API in --tls-san: give the machine another", address)}
	}
	return nil
}
