package cli

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

const (
	probeTimeout = 3 * time.Second
	maxProbes    = 16 // the limit applies to hosts and to addresses separately
)

// siteProber checks an Ingress from this machine. It looks up the Ingress's hosts in DNS, and connects to its addresses.
type siteProber struct {
	lookup func(ctx context.Context, host string) ([]string, error)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// probe tests the hosts and addresses from this machine, and adds a finding to d for each test that fails.
func (p siteProber) probe(ctx context.Context, d *holtapi.Diagnosis) {
	hosts := d.Hosts[:min(len(d.Hosts), maxProbes)]
	addresses := d.Addresses[:min(len(d.Addresses), maxProbes)]
	results := make([]holtapi.Finding, len(hosts)+len(addresses))
	var wg sync.WaitGroup
	for i, host := range hosts {
		wg.Go(func() { results[i] = p.probeHost(ctx, host, d.Addresses) })
	}
	for i, address := range addresses {
		wg.Go(func() {
			if err := p.connect(ctx, address, d.Port); err != nil {
				results[len(hosts)+i] = holtapi.Finding{
					Severity: holtapi.SeverityError,
					Cause:    fmt.Sprintf("the node at %s is listening, but this machine cannot connect (%v)", address, err),
					Next:     fmt.Sprintf("open port %d in the firewalls between this machine and the node", d.Port),
				}
			}
		})
	}
	wg.Wait()
	for _, f := range results {
		if f.Cause != "" {
			d.Add(f)
			d.Level = d.Level.Worse(f.Level())
		}
	}
	if len(results) > 0 {
		d.Checked = append(d.Checked, "DNS and connections from this machine")
	}
}

// probeHost returns the zero Finding if the host resolves only to the given addresses.
func (p siteProber) probeHost(ctx context.Context, host string, addresses []string) holtapi.Finding {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	name := strings.Replace(host, "*", "holt-why", 1) // any label matches a wildcard
	found, err := p.lookup(ctx, name)
	if err != nil {
		return holtapi.Finding{
			Severity: holtapi.SeverityError,
			Cause:    fmt.Sprintf("%s has no address in DNS (%v)", host, err),
			Next:     "add A or AAAA records with the addresses that kubectl get ingress shows",
		}
	}
	foreign := slices.DeleteFunc(found, func(address string) bool { return slices.Contains(addresses, address) })
	if len(foreign) > 0 {
		return holtapi.Finding{
			Severity: holtapi.SeverityWarning,
			Cause:    fmt.Sprintf("%s resolves to %s, but that is not the address of any node that serves the Ingress", host, strings.Join(foreign, ", ")),
			Next:     "correct the DNS record, unless a load balancer or NAT forwards that address to the nodes",
		}
	}
	return holtapi.Finding{}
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
