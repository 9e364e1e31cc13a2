package cli

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/holtapi"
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
	e := holtapi.Diagnosis{Hosts: []string{"*.good", "moved", "unknown"}, Addresses: []string{"192.0.2.1", "192.0.2.2"}, Port: 443}
	p.probe(t.Context(), &e)
	out := display.Diagnosis(&e)
	if len(e.Findings) != 3 {
		t.Error(e.Findings)
	}
	for _, want := range []string{"- warning: moved resolves to 198.51.100.1", "- error: unknown has no address", "- error: the node at 192.0.2.2"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
