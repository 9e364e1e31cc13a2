package httpproxy

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/sites/routing"
)

// shownName returns the name in the certificate that a client gets, or "" if the handshake fails.
func (s *site) shownName(serverName string, protocols ...string) string {
	conn := tls.Client(s.dial("443"), &tls.Config{ServerName: serverName, NextProtos: protocols, InsecureSkipVerify: true})
	if conn.Handshake() != nil {
		return ""
	}
	leaf := conn.ConnectionState().PeerCertificates[0]
	return cmp.Or(leaf.Subject.CommonName, leaf.DNSNames[0])
}

func TestCertificates(t *testing.T) {
	s := newSite(t, Config{})
	s.useClient(true, &tls.Config{InsecureSkipVerify: true})
	s.listen(routing.Listener{Port: 443, Protocol: routing.HTTPS, Hostname: "*.test", Certificates: []string{"default"},
		Hosts: []routing.Host{{Name: "a.test", Certificates: []string{"wrong", "right"}, Rules: always(200)}}},
		routing.Listener{Port: 443, Protocol: routing.HTTPS, Hostname: "b.test"})
	s.get("/").want(200)
	equal(t, "without certificates", s.shownName("a.test"), fallbackName)
	equal(t, "without a listener", s.shownName("other"), "")
	for _, step := range [][2]string{{"wrong", "x.test"}, {"default", "*.test"}, {"right", "a.test"}} {
		s.certificate(step[0], step[1])
		equal(t, "the best certificate", s.shownName("A.test"), step[1])
	}
	equal(t, "a broken certificate is refused", s.proxy.SetCertificate("right", []byte("x"), nil) != nil, true)
	equal(t, "after a broken certificate", s.shownName("a.test"), "a.test")
	s.proxy.SetCertificate("right", nil, nil)
	equal(t, "after the removal", s.shownName("a.test"), "*.test")
	s.get("/", "Host: c.test").want(404)
	equal(t, "connections", s.dials.Load(), 1)
	s.get("/", "Host: b.test").want(421)
	s.useClient(false, nil)
	s.get("http://a.test:443").want(400)
}

func TestClientCertificates(t *testing.T) {
	s := newSite(t, Config{})
	s.route(always(200)...)
	s.get("/").want(200)
	good, ca := newCertificate("client")
	bad, _ := newCertificate("client")
	s.listen(routing.Listener{Port: 443, Protocol: routing.HTTPS, ClientAuth: &routing.ClientAuth{CAs: string(ca)}, Hosts: []routing.Host{{Rules: always(200)}}})
	s.get("/").want(421) // on the connection from before the change
	s.get("/").want(failed)
	for status, cert := range map[int]tls.Certificate{200: good, failed: bad} {
		s.useClient(false, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}})
		s.get("/").want(status)
	}
}

func TestStreamsAndChallenges(t *testing.T) {
	challenge, _ := newCertificate("challenge")
	pod, _ := newCertificate("pod")
	s := newSite(t, Config{
		ALPNChallenge: func(name string) *tls.Certificate { return map[string]*tls.Certificate{"a.test": &challenge}[name] },
		HTTPChallenge: func(host, token string) (string, bool) { return host, token == "known" },
	})
	s.endpoints("tls", refusingAddr(t), s.start(&http.Server{Handler: echo("tls"), TLSConfig: &tls.Config{Certificates: []tls.Certificate{pod}}}))
	s.pods("plain", echo("plain"))
	listener := func(protocol routing.Protocol, name, service string) routing.Listener {
		return routing.Listener{Port: 443, Protocol: protocol, Hostname: name, Hosts: []routing.Host{{Rules: []*routing.Rule{{Backends: to(service)}}}}}
	}
	s.listen(listener(routing.HTTPS, "", "plain"), listener(routing.TLSPassthrough, "pass.test", "tls"),
		listener(routing.TLSPassthrough, "empty.test", "empty"), listener(routing.TLSTerminate, "end.test", "plain"))
	equal(t, "passthrough", s.shownName("pass.test"), "pod")
	s.get("https://pass.test").want(200, "Pod: tls", "Got-X-Real-IP")
	s.get("https://end.test").want(200, "Pod: plain", "Got-X-Real-IP")
	s.get("https://empty.test").want(failed)
	s.get("/", "Host: pass.test").want(421)

	equal(t, "TLS-ALPN-01", s.shownName("a.test", acmeProtocol), "challenge")
	equal(t, "TLS-ALPN-01 without a challenge", s.shownName("b.test", acmeProtocol), "")
	s.route(&routing.Rule{RedirectToHTTPS: true})
	equal(t, "HTTP-01", s.get("http://a.test"+challengePath+"known").want(200).body, "a.test")
	s.get("http://a.test" + challengePath + "other").want(308)
}

func TestBackendTLS(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		cert, ca := newCertificate("pod")
		_, otherCA := newCertificate("pod")
		s.certificate("client", "client")
		s.endpoints("web", s.start(&http.Server{Handler: echo(""), TLSConfig: &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}}))
		try := func(status int, ca []byte, spec routing.BackendTLS) {
			t.Helper()
			backends := slices.Clone(web)
			spec.CAs = string(ca)
			spec.ClientCertificate = cmp.Or(spec.ClientCertificate, "client")
			backends[0].TLS = &spec
			s.route(&routing.Rule{Backends: backends})
			s.get("/").want(status)
		}
		try(200, nil, routing.BackendTLS{SkipVerify: true})
		try(200, ca, routing.BackendTLS{ServerName: "pod"})
		try(200, ca, routing.BackendTLS{ServerName: "x", URIs: []string{"spiffe://test"}})
		try(502, ca, routing.BackendTLS{ServerName: "x"})
		try(502, ca, routing.BackendTLS{ServerName: "pod", DNSNames: []string{"x"}})
		try(502, ca, routing.BackendTLS{ServerName: "pod", ClientCertificate: "missing"})
		try(502, otherCA, routing.BackendTLS{DNSNames: []string{"pod"}})
	})
}
