package sshinstall

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
)

var errMixedAddresses = errors.New("the servers must all have public addresses, or all share a private network")

// listen makes the new machines answer probes, and finds the public address of each machine.
func (r *run) listen(ctx context.Context) error {
	err := forEach(filter(r.machines, (*remote).isNew), func(m *remote) error {
		m.nonce = rand.Text()
		own := target{Address: fmt.Sprintf(":%d", m.port()), Nonce: m.nonce}
		if _, err := m.session.call(request{Op: opListen, Target: own}); err != nil {
			return fmt.Errorf("%w; Holt needs that port", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return forEach(r.machines, func(m *remote) error {
		m.public = r.publicAddress(ctx, m)
		return nil
	})
}

func (r *run) publicAddress(ctx context.Context, m *remote) netip.Addr {
	if !m.isNew() && m.Service.ExternalIP.IsValid() {
		return m.Service.ExternalIP
	}
	if index := slices.IndexFunc(m.Addresses, dualstack.IsPublic); index >= 0 {
		return m.Addresses[index]
	}
	if !m.isNew() && !m.isServer() {
		return netip.Addr{}
	}
	// A router that forwards only SSH looks the same as 1:1 NAT, until another port is tried.
	for _, address := range m.session.dialed {
		if r.laptopReaches(ctx, m.target(address)) {
			return address
		}
	}
	return netip.Addr{}
}

func (r *run) laptopReaches(ctx context.Context, t target) bool {
	_, err := probe(ctx, r.dial, t)
	return err == nil
}

// reach returns the address from which m reaches the other machine at the given address.
func (m *remote) reach(other *remote, address netip.Addr) (netip.Addr, error) {
	answer, err := m.session.call(request{Op: opProbe, Target: other.target(address)})
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot reach %s at %s: %w", other.destination, other.at(address), err)
	}
	return answer.Source, nil
}

// chooseAddresses sets the cluster address of each new machine. It chooses the first server's address, and the other machines
// take the address from which they reach that one.
func (r *run) chooseAddresses() error {
	first := r.server
	if !first.isNew() {
		return r.tryAddress(first.address, false)
	}
	if len(first.Addresses) == 0 {
		return fmt.Errorf("%s has no usable IP address; check its network", first.destination)
	}
	if len(r.machines) == 1 {
		first.address = first.Addresses[0]
		return nil
	}

	private := slices.DeleteFunc(slices.Clone(first.Addresses), dualstack.IsPublic)
	for _, address := range private {
		if r.tryAddress(address, true) == nil {
			return nil
		}
	}
	// A public address can be the cluster address only if the machine has it. Behind 1:1 NAT, the servers need a private network.
	candidates := private
	if slices.Contains(first.Addresses, first.public) {
		candidates = slices.Insert(candidates, 0, first.public)
	}
	var firstErr error
	for _, address := range candidates {
		err := r.tryAddress(address, false)
		if err == nil {
			return nil
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}

// tryAddress derives the addresses of the new machines from that of the first server. The servers must reach each other, and each
// agent must reach the first server. With allDirect, the agents have to meet the same condition as the servers.
func (r *run) tryAddress(address netip.Addr, allDirect bool) error {
	first := r.server
	first.address = address
	joining := filter(r.machines, func(m *remote) bool { return m.isNew() && m != first })
	err := forEach(joining, func(m *remote) error {
		source, err := m.reach(first, address)
		mayUsePublic := !allDirect && !m.isServer() && first.public.IsValid() && first.public != address
		m.joinsAtPublic = err != nil && mayUsePublic
		reached := address
		if m.joinsAtPublic {
			reached = first.public
			source, err = m.reach(first, reached)
		}
		if err != nil && m.isServer() {
			return fmt.Errorf("it would be a server, but %w", err)
		}
		if err != nil {
			return err
		}
		m.address = source
		m.behindNAT = dualstack.IsPublic(reached) && !dualstack.IsPublic(source)
		mustBeDirect := allDirect || m.isServer()
		if mustBeDirect && dualstack.IsPublic(source) != dualstack.IsPublic(address) {
			return fmt.Errorf("it reaches %s at %s from %s, but %w", first.destination, address, source, errMixedAddresses)
		}
		return nil
	})
	if err != nil {
		return err
	}

	peers := filter(r.machines, func(m *remote) bool { return (m.isNew() || m.hasJoined()) && (allDirect || m.isServer()) })
	return forEach(peers, func(m *remote) error {
		for _, other := range peers {
			if other == m || !m.isNew() && !other.isNew() {
				continue
			}
			if _, err := m.reach(other, other.address); err != nil {
				return err
			}
		}
		return nil
	})
}

// explainNetwork adds the next steps to an error of chooseAddresses.
func (r *run) explainNetwork(err error) error {
	if _, ok := errors.AsType[lostError](err); ok {
		return err
	}
	first := r.server
	advice := fmt.Sprintf("Every machine must reach the servers on TCP port %d, so check your firewalls. ", first.port())
	if errors.Is(err, errMixedAddresses) {
		advice = ""
	}
	switch {
	case first.isNew():
		advice += "If some machines are behind NAT, list one with a public address first, and pass --servers 1."
	case first.hasSecondAddress() && !first.Service.ExternalAPI:
		advice += "For an agent outside the private network, first run this on each server: holt install --external-api"
	default:
		advice += "A machine behind NAT can only be an agent; to add it as one, pass --servers 1."
	}
	return fmt.Errorf("%w\n%s", err, advice)
}

// hasSecondAddress reports whether one of the machine's interfaces has a public address besides the cluster address.
func (m *remote) hasSecondAddress() bool {
	return m.public != m.address && slices.Contains(m.Addresses, m.public)
}

// checkAccess decides whether the API has to listen on the public addresses, and warns about ports that seem to be blocked.
func (r *run) checkAccess(ctx context.Context) {
	first := r.server
	reachesCluster := r.laptopReaches(ctx, first.target(first.address))
	switch {
	case !first.isNew() && first.Service.ExternalAPI:
		r.externalAPIReason = "they do so on " + first.destination
	case slices.ContainsFunc(r.machines, func(m *remote) bool { return m.joinsAtPublic }):
		r.externalAPIReason = "some agents are outside the private network"
	case first.isNew() && !reachesCluster:
		r.externalAPIReason = "this computer cannot reach the private network"
	}
	if !reachesCluster && (!first.public.IsValid() || !r.laptopReaches(ctx, first.target(first.public))) {
		r.warn("this computer cannot reach %s on TCP port %d, so the kubeconfig will not work until it can", first.destination, first.port())
	}
	for _, m := range r.machines {
		if !m.isNew() || m.isServer() || m.behindNAT {
			continue
		}
		if _, err := first.reach(m, m.address); err != nil {
			r.warn("%s %v; check the firewall", first.destination, err)
		}
	}
}
