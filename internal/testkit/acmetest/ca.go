package acmetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Options describe the test's network.
type Options struct {
	// Address is where the CA and its name server listen.
	Address netip.Addr
	// Resolve returns a host's IPv4 address, or the zero Addr if the host has no DNS record.
	Resolve           func(host string) netip.Addr
	HTTPPort, TLSPort int
	// KeyID and MACKey, unless empty, are the external account that the CA demands.
	KeyID, MACKey string
}

// CA is a running Pebble. It is safe for concurrent use.
type CA struct {
	// Roots verify the certificates that the CA issues.
	Roots *x509.CertPool
	// Names is the only name server that the CA asks.
	Names *NameServer

	front   *httptest.Server
	backend string
	conns   http.Transport

	mu        sync.Mutex // guards the fields below, and is held during a request to Pebble
	counts    Counts
	invalid   map[string]bool // the paths of orders
	intercept func(http.ResponseWriter, *http.Request) bool
}

// starting keeps parallel tests from building the same program at once.
var starting sync.Mutex

// Start runs a CA until the test ends.
func Start(t testing.TB, o Options) *CA {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	names := startNameServer(t, o.Address, o.Resolve)
	cmd := exec.Command("go", "run", "-race=false", "github.com/holt-project/holt/internal/testkit/acmetest/pebble", "-dns="+names.Address,
		fmt.Sprint("-http-port=", o.HTTPPort), fmt.Sprint("-tls-port=", o.TLSPort), "-eab-key-id="+o.KeyID, "-eab-hmac-key="+o.MACKey)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=10", "PEBBLE_AUTHZREUSE=0")
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, stdin.Close())
		must(t, cmd.Wait())
	})
	var hello struct{ Address, Root string }
	must(t, json.NewDecoder(stdout).Decode(&hello))

	ca := &CA{Names: names, Roots: x509.NewCertPool(), backend: hello.Address, invalid: map[string]bool{}}
	ca.Roots.AppendCertsFromPEM([]byte(hello.Root))
	listener, err := net.Listen("tcp", netip.AddrPortFrom(o.Address, 0).String())
	must(t, err)
	ca.front = &httptest.Server{Listener: listener, TLS: &tls.Config{Certificates: []tls.Certificate{selfSigned(t, o.Address)}},
		Config: &http.Server{Handler: http.HandlerFunc(ca.serve), ErrorLog: log.New(io.Discard, "", 0)}}
	ca.front.StartTLS()
	t.Cleanup(func() {
		ca.front.CloseClientConnections() // a killed host leaves its connections open
		ca.front.Close()
		ca.conns.CloseIdleConnections()
	})
	return ca
}

// Settings returns the Secret that points a cluster to this CA.
func (ca *CA) Settings() *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "holt-acme"}, Data: map[string][]byte{
		"email": []byte("ops@example.test"), "accept-terms": []byte("true"), "directory": []byte(ca.front.URL + "/dir"),
		"ca.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.front.Certificate().Raw}),
	}}
}

func selfSigned(t testing.TB, addr netip.Addr) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{IPAddresses: []net.IP{addr.AsSlice()}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("the test's CA: %v", err)
	}
}
