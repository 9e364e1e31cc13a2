package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/server/controllers/ingress"
)

const (
	probeTimeout = 3 * time.Second
	maxProbes    = 16 // of hosts, and of addresses
)

// siteProber checks a site from this machine: its names in DNS, and its port.
type siteProber struct {
	lookup func(ctx context.Context, host string) ([]string, error)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

func (p siteProber) probe(ctx context.Context, e *ingress.Explanation) {
	hosts, addresses := e.Hosts[:min(len(e.Hosts), maxProbes)], e.Addresses[:min(len(e.Addresses), maxProbes)]
	results := make([]ingress.Explanation, len(hosts)+len(addresses))
	var wg sync.WaitGroup
	for i, host := range hosts {
		wg.Go(func() { p.probeHost(ctx, host, e, &results[i]) })
	}
	for i, address := range addresses {
		wg.Go(func() {
			if err := p.connect(ctx, address, e.Port); err != nil {
				results[len(hosts)+i].Add("port", "the node at %s listens, but this machine cannot connect (%v): open port %d in the firewalls between them",
					address, err, e.Port)
			}
		})
	}
	wg.Wait()
	for _, r := range results {
		e.Findings = append(e.Findings, r.Findings...)
	}
}

func (p siteProber) probeHost(ctx context.Context, host string, site, result *ingress.Explanation) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	found, err := p.lookup(ctx, strings.Replace(host, "*", "holt-why", 1))
	foreign := slices.DeleteFunc(found, func(address string) bool { return slices.Contains(site.Addresses, address) })
	switch {
	case err != nil:
		result.Add("DNS", "%s has no address (%v): add A or AAAA records with the addresses that kubectl get ingress shows", host, err)
	case len(foreign) > 0:
		result.Add("DNS", "%s leads to %s, which no serving node has: correct the record, unless a load balancer or NAT forwards from there",
			host, strings.Join(foreign, ", "))
	}
}

func (p siteProber) connect(ctx context.Context, address string, port uint16) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := p.dial(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(int(port))))
	if err != nil {
		return err
	}
	return conn.Close()
}

func printSite(out io.Writer, namespace, name string, e ingress.Explanation) error {
	var text strings.Builder
	fmt.Fprintf(&text, "ingress/%s in %s: ", name, namespace)
	if len(e.Addresses) == 0 {
		text.WriteString("no node serves it\n")
	} else {
		fmt.Fprintf(&text, "served at port %d of %s\n", e.Port, strings.Join(e.Addresses[:min(len(e.Addresses), maxProbes)], ", "))
	}
	for _, f := range e.Findings {
		fmt.Fprintf(&text, "- %s: %s\n", f.Topic, f.Message)
	}
	if len(e.Findings) == 0 {
		text.WriteString("No problem was found. If requests still fail, check the pods' logs and the namespace's NetworkPolicies.\n")
	}
	_, err := io.WriteString(out, text.String())
	return err
}
