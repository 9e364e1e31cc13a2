package cli

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/controllers/ingress"
)

func TestWhyProbesASite(t *testing.T) {
	p := siteProber{
		lookup: func(_ context.Context, host string) ([]string, error) {
			if address, ok := map[string]string{"holt-why.good": "192.0.2.1", "moved": "198.51.100.1"}[host]; ok {
				return []string{address}, nil
			}
			return nil, errors.New("no such host")
		},
		dial: func(_ context.Context, _, address string) (net.Conn, error) {
			if address != "192.0.2.1:443" {
				return nil, errors.New("timeout")
			}
			conn, _ := net.Pipe()
			return conn, nil
		},
	}
	e := ingress.Explanation{Hosts: []string{"*.good", "moved", "unknown"}, Addresses: []string{"192.0.2.1", "192.0.2.2"}, Port: 443}
	p.probe(t.Context(), &e)
	var out strings.Builder
	if err := printSite(&out, "default", "site", e); err != nil || len(e.Findings) != 3 {
		t.Error(err, e.Findings)
	}
	for _, want := range []string{"- DNS: moved leads to 198.51.100.1", "- DNS: unknown has no address", "- port: the node at 192.0.2.2"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
