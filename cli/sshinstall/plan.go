package sshinstall

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/shellword"
)

// flags returns the flags of holt install for a new machine.
func (r *run) flags(m *remote) []string {
	var flags []string
	if m != r.server {
		flags = append(flags, "--join="+strings.Join(r.joinURLs(m), ","))
	}
	switch {
	case m.isServer():
		flags = append(flags, "--bind="+m.address.String())
	case !m.behindNAT: // without the flag, the agent follows when its router gives it another address
		flags = append(flags, "--node-ip="+m.address.String())
	}
	if m.public.IsValid() && m.public != m.address {
		flags = append(flags, "--node-external-ip="+m.public.String())
	}
	if !m.isServer() {
		return flags
	}
	if r.opensAPI(m) {
		flags = append(flags, "--external-api")
	}
	if names := r.tlsNames(); len(names) > 0 {
		flags = append(flags, "--tls-san="+strings.Join(names, ","))
	}
	if m == r.server && r.Encryption != encryptionAuto {
		flags = append(flags, "--pod-encryption="+r.Encryption)
	}
	return flags
}

func (r *run) opensAPI(m *remote) bool {
	return m.isNew() && m.isServer() && m.hasSecondAddress() && r.externalAPIReason != ""
}

// joinURLs returns the first server's URL. An agent gets those of the other servers too, so that it can start without the first.
func (r *run) joinURLs(m *remote) []string {
	servers := []*remote{r.server}
	if !m.isServer() {
		servers = append(servers, filter(r.machines, func(other *remote) bool { return other.isServer() && other != r.server })...)
	}
	var urls []string
	for _, server := range servers {
		address := server.address
		if m.joinsAtPublic {
			address = server.public
		}
		if address.IsValid() {
			urls = append(urls, "https://"+server.at(address))
		}
	}
	return urls
}

// tlsNames returns the names for the certificate of a new server.
func (r *run) tlsNames() []string {
	if len(r.TLSNames) > 0 || r.server.isNew() {
		return r.TLSNames
	}
	return r.server.Service.TLSNames
}

func (r *run) printPlan() {
	if r.server.isNew() {
		r.printf("\nCreate a new cluster with Holt %s:\n\n", r.server.session.version)
	} else {
		r.printf("\nUse the existing cluster of %s:\n\n", r.server.destination)
	}
	table := tabwriter.NewWriter(r.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "MACHINE\tNAME\tROLE\tACTION")
	for _, m := range r.machines {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", m.destination, m.Name, m.role, r.action(m))
	}
	_ = table.Flush() // as in printf
	r.printf("\n")

	if r.server.isNew() {
		r.printf("%s\n%s\n", r.describeNetwork(), r.describeEncryption())
	}
	for _, m := range filter(r.machines, func(m *remote) bool { return m.behindNAT }) {
		r.printf("%s\n", describeNAT(m))
	}
	if slices.ContainsFunc(r.machines, r.opensAPI) {
		r.printf("The API and the console will also listen on the servers' public addresses, because %s.\n", r.externalAPIReason)
	}
	r.printf("The context %q in %s will log you in as %q, with the role cluster-admin.\n", r.contextName, r.kubeconfigFiles[0], r.User)
	for _, warning := range r.warnings {
		r.printf("warning: %s\n", warning)
	}
}

func (r *run) action(m *remote) string {
	if m.hasJoined() {
		return "none; it is already installed"
	}
	if !m.isNew() {
		return "finish joining, with the settings that it has"
	}
	words := []string{"holt", "install"}
	for _, flag := range r.flags(m) {
		words = append(words, shellword.Quote(flag))
	}
	return strings.Join(words, " ")
}

// describeNAT says which ports a machine behind NAT needs. If it has an external address, other nodes dial its WireGuard there.
func describeNAT(m *remote) string {
	if m.public.IsValid() {
		return fmt.Sprintf("%s is behind NAT, and must accept UDP port %d at %s.", m.destination, ports.WireGuard, m.public)
	}
	return fmt.Sprintf("%s is behind NAT, and needs no open port. It connects to UDP port %d of the machines with a public address.",
		m.destination, ports.WireGuard)
}

func (r *run) describeNetwork() string {
	switch {
	case dualstack.IsPublic(r.server.address) && len(r.machines) == 1:
		return "The cluster uses the machine's public address."
	case dualstack.IsPublic(r.server.address):
		return "The cluster uses public addresses, because the machines do not all reach each other on a private network."
	case slices.ContainsFunc(r.machines, func(m *remote) bool { return m.joinsAtPublic }):
		return "The servers use their private network, and agents outside of it connect to the servers' public addresses."
	}
	return "The cluster uses a private network."
}

func (r *run) describeEncryption() string {
	wireGuard := fmt.Sprintf("encrypted with WireGuard, which needs UDP port %d.", ports.WireGuard)
	crossesInternet := slices.ContainsFunc(r.machines, func(m *remote) bool { return m.behindNAT || dualstack.IsPublic(m.address) })
	switch {
	case r.Encryption == encryptionAlways:
		return "All pod traffic between nodes is " + wireGuard
	case r.Encryption == encryptionNever && crossesInternet:
		return "Pod traffic crosses the internet UNENCRYPTED, because you passed --pod-encryption never."
	case r.Encryption == encryptionNever:
		return "Pod traffic is never encrypted."
	case crossesInternet:
		return "Pod traffic that crosses the internet is " + wireGuard
	}
	return "Pod traffic on that network is not encrypted; to encrypt it, pass --pod-encryption always."
}

// warnAboutCluster adds warnings for what the user may expect of an existing cluster, but will not get.
func (r *run) warnAboutCluster() {
	if r.server.isNew() {
		return
	}
	if r.Encryption != encryptionAuto {
		r.warn("the cluster keeps the --pod-encryption that it was created with")
	}
	for _, m := range r.machines {
		running := r.server.Service.Version
		if !m.hasJoined() && running != "" && running != m.session.version {
			r.warn("%s gets Holt %s, but the cluster runs %s; to install the same release, pass it with --from", m.destination, m.session.version, running)
		}
		for _, name := range r.TLSNames {
			if !m.isNew() && m.isServer() && !slices.Contains(m.Service.TLSNames, name) {
				r.warn("%s keeps its certificate, which lacks %s; to change that, run holt install --tls-san there", m.destination, name)
			}
		}
	}
}
