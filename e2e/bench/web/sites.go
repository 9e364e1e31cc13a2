package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/pprof"
	"time"

	"github.com/holt-project/holt/agent/sites/confine"
	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/sites/routing"
)

// hostName names a site. The first site gets the load.
func hostName(site int) string {
	return fmt.Sprintf("site-%d.test", site)
}

// pemFile holds a site's certificate and key.
func pemFile(dir string, site int) string { return filepath.Join(dir, "certs", hostName(site)+".pem") }

func writeCertificates(dir string) error {
	if err := os.Mkdir(filepath.Join(dir, "certs"), 0o700); err != nil {
		return err
	}
	for site := range sites {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		name := hostName(site)
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 3, 0)}
		cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		private, keyErr := x509.MarshalPKCS8PrivateKey(key)
		both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
		if err := errors.Join(certErr, keyErr, os.WriteFile(pemFile(dir, site), both, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// serveSites runs the agent's proxy without the rest of the agent.
func serveSites(ctx context.Context, dir, listen, backend string) error {
	local, localErr := netip.ParseAddrPort(listen)
	endpoint, endpointErr := netip.ParseAddrPort(backend)
	proxy, err := httpproxy.New(httpproxy.Config{})
	if err := errors.Join(localErr, endpointErr, err); err != nil {
		return err
	}
	listener := routing.Listener{Port: local.Port(), Protocol: routing.HTTPS}
	for site := range sites {
		name := hostName(site)
		both, err := os.ReadFile(pemFile(dir, site))
		if err := errors.Join(err, proxy.SetCertificate(name, both, both)); err != nil {
			return err
		}
		key := routing.EndpointsKey{Service: name}
		proxy.SetEndpoints(key, []netip.AddrPort{endpoint})
		listener.Hosts = append(listener.Hosts, routing.Host{Name: name, Certificates: []string{name}, Rules: []*routing.Rule{{
			Backends: []routing.Backend{{Endpoints: key, Weight: 1}}, Timeouts: routing.Timeouts{Read: time.Minute},
		}}})
	}
	proxy.SetTable(&routing.Table{Listeners: []routing.Listener{listener}})
	if *profile != "" {
		file, err := os.Create(*profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	if *profile == "" { // the filter refuses a profile's timers
		if err := confine.FilterCalls(); err != nil {
			return err
		}
	}
	go memory.ForProxy().Run(ctx) // as in the process of sites
	context.AfterFunc(ctx, func() { l.Close() })
	httpproxy.Accept(l, func(c net.Conn) { proxy.ServeConn(c, local) }, slog.Default())
	return nil
}
