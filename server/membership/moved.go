package membership

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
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
	source, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value is no node's address
	from := source.Addr().Unmap()
	for o := range h.state.View().List("nodes", "") {
		switch node := o.Value.(*corev1.Node); {
		case node.Name == name || !slices.Contains(dualstack.NodeAddrs(node), address):
		case h.alive(ctx, pki.RoleAgent, node.Name):
			return address, fmt.Errorf("%s is the address of the live node %s: give each machine its own", address, node.Name)
		case from != address:
			return address, fmt.Errorf("%s is the address of the node %s, and the request came from %s: start that node at its "+
				"new address first", address, node.Name, from)
		}
	}
	return address, h.checkAPIAddress(address, from)
}

// checkAPIAddress gives a server's address only to the agent on its machine, and no other address of the API to any agent.
func (h *Handler) checkAPIAddress(address, from netip.Addr) error {
	ofServer := slices.ContainsFunc(h.servers(), func(url string) bool {
		at, _ := netip.ParseAddrPort(strings.TrimPrefix(url, "https://"))
		return at.Addr() == address
	})
	ofClients := slices.ContainsFunc(h.TLSSANs, func(name string) bool {
		at, _ := netip.ParseAddr(name)
		return at == address
	})
	switch {
	case ofServer && from != address:
		return fmt.Errorf("%s is a server's address, and the request came from %s: only an agent on that server's machine gets it",
			address, from)
	case ofClients && !ofServer:
		return refusal{http.StatusBadRequest, fmt.Sprintf("%s is an address of the API in --tls-san: give the machine another", address)}
	}
	return nil
}
