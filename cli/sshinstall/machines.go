package sshinstall

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/shellword"
)

// remote is one of the listed machines.
type remote struct {
	Facts
	destination string
	session     *session

	role string
	// nonce identifies a new machine while it listens for probes.
	nonce string
	// address is the cluster address. It is unknown for an agent that is already installed.
	address netip.Addr
	// public is the address at which the internet reaches the machine, if there is one.
	public netip.Addr
	// joinsAtPublic is true for an agent that reaches only the servers' public addresses, and not their cluster addresses.
	joinsAtPublic bool
	behindNAT     bool
}

func (m *remote) isNew() bool     { return m.Service == nil }
func (m *remote) hasJoined() bool { return m.Service != nil && m.Service.ClusterID != "" }
func (m *remote) isServer() bool  { return m.role == pki.RoleServer }

// isFounder reports whether the machine is configured to create a cluster, and has yet to do so.
func (m *remote) isFounder() bool {
	return !m.isNew() && !m.hasJoined() && m.isServer() && !m.Service.Joins
}

// needsStart reports whether the machine's installation can be completed without a token.
func (m *remote) needsStart() bool { return m.isFounder() || m.hasJoined() && !m.Service.Running }

// port returns a port that firewalls have to leave open for the machine's role.
func (m *remote) port() uint16 {
	switch {
	case !m.isServer():
		return ports.Gossip
	case m.isNew():
		return ports.API
	}
	return m.Service.Port
}

func (m *remote) at(address netip.Addr) string { return netip.AddrPortFrom(address, m.port()).String() }

func (m *remote) target(address netip.Addr) target {
	if m.isNew() {
		return target{Address: m.at(address), Nonce: m.nonce}
	}
	return target{Address: m.at(address), AuthorityPEM: m.Service.AuthorityPEM}
}

func (m *remote) describe() error {
	answer, err := m.session.call(request{Op: opDescribe})
	if err != nil {
		return err
	}
	m.Facts = answer.Facts
	if m.Obstacle != "" {
		return errors.New(m.Obstacle)
	}
	if !m.isNew() {
		m.role = m.Service.Role
		m.address = m.Service.Address
	}
	return nil
}

var tokenPattern = regexp.MustCompile(`holt1\.(server|agent)\.[a-z0-9.]+`)

// run runs holt on the machine, and returns its standard output even if it fails.
func (m *remote) run(c Command) (string, error) {
	answer, err := m.session.call(request{Op: opRun, Command: c})
	if err != nil {
		return "", err
	}
	if answer.Output.Failed {
		message := strings.TrimPrefix(strings.TrimSpace(answer.Output.Stderr), "holt: ")
		err = fmt.Errorf("holt %s failed: %s", c.Args[0], tokenPattern.ReplaceAllString(message, "TOKEN"))
	}
	return answer.Output.Stdout, err
}

// forEach calls do for all machines at once, and returns all errors.
func forEach(machines []*remote, do func(*remote) error) error {
	errs := make([]error, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		wg.Go(func() {
			if err := do(m); err != nil {
				errs[i] = fmt.Errorf("%s: %w", m.destination, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func filter(machines []*remote, keep func(*remote) bool) []*remote {
	return slices.DeleteFunc(slices.Clone(machines), func(m *remote) bool { return !keep(m) })
}

// findServer returns a server of the cluster that the machines belong to, or nil if none of them has Holt. It fails unless all
// machines with Holt belong to that server's cluster.
func findServer(machines []*remote) (*remote, error) {
	installed := filter(machines, func(m *remote) bool { return !m.isNew() })
	if len(installed) == 0 {
		return nil, nil
	}
	// Prefer the server that created the cluster, because any other may still be catching up after an interruption.
	index := slices.IndexFunc(installed, func(m *remote) bool { return m.isServer() && !m.Service.Joins })
	if index < 0 {
		index = slices.IndexFunc(installed, func(m *remote) bool { return m.isServer() && m.hasJoined() })
	}
	if index < 0 {
		return nil, fmt.Errorf("%s already belongs to a cluster, but none of that cluster's servers is listed; add one to --ssh, or leave %[1]s out",
			installed[0].destination)
	}
	server := installed[index]
	trust := pki.Trust{AuthorityPEM: server.Service.AuthorityPEM, Lineage: server.Service.Lineage}
	for _, m := range installed {
		isMember := m.hasJoined() && m.Service.ClusterID == server.Service.ClusterID
		isJoining := !m.hasJoined() && m.Service.Joins && trust.Find(m.Service.TokenFingerprint) != nil
		if m != server && !isMember && !isJoining {
			return nil, fmt.Errorf("%s and %s belong to different clusters; leave one of them out, or erase it by running holt reset there",
				server.destination, m.destination)
		}
	}
	return server, nil
}

// checkNames rejects a new machine whose name is taken. That also catches a machine that is listed under two addresses.
func checkNames(machines []*remote, server *remote, cluster Status) error {
	seen := map[string]*remote{}
	for _, m := range machines {
		if other := seen[m.Name]; other != nil {
			return fmt.Errorf("%s and %s are both called %q; if they are different machines, rename one with hostnamectl set-hostname",
				other.destination, m.destination, m.Name)
		}
		seen[m.Name] = m
		var removal []string
		if _, isMember := cluster.Servers[m.Name]; isMember {
			removal = append(removal, "holt member remove "+shellword.Quote(m.Name))
		}
		if _, isNode := cluster.Nodes[m.Name]; isNode {
			removal = append(removal, "holt delete node "+shellword.Quote(m.Name))
		}
		if m.isNew() && len(removal) > 0 {
			// The laptop's context may point to the machine that is being replaced.
			return fmt.Errorf("%s is called %q, but the cluster already has a machine with that name; rename the new machine with "+
				"hostnamectl set-hostname, or remove the old one by running this on %s: %s",
				m.destination, m.Name, server.destination, strings.Join(removal, "; "))
		}
	}
	return nil
}

// assignRoles makes the first new machines servers, until the cluster has the desired number. Zero selects the default.
func assignRoles(machines []*remote, cluster Status, desired int) error {
	existing := len(cluster.Servers)
	for _, m := range machines {
		_, isMember := cluster.Servers[m.Name]
		if !m.isNew() && m.isServer() && !isMember {
			existing++
		}
	}
	added := filter(machines, (*remote).isNew)
	if desired > existing+len(added) {
		return fmt.Errorf("--servers %d needs more machines; with these, the cluster can have at most %d", desired, existing+len(added))
	}
	if desired == 0 {
		desired = 1
		// Two servers tolerate no more failures than one, so the cluster grows only if it can reach three.
		if len(machines) >= 3 && existing+len(added) >= 3 {
			desired = 3
		}
	}
	for i, m := range added {
		m.role = pki.RoleAgent
		if existing+i < desired {
			m.role = pki.RoleServer
		}
	}
	return nil
}
