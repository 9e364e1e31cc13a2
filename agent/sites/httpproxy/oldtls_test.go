package httpproxy

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net/http"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

func TestBackendsWithOldTLS(t *testing.T) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	template := &x509.Certificate{SerialNumber: big.NewInt(0x1122334455667788), DNSNames: []string{"box"}, NotAfter: time.Unix(4e9, 0)}
	usual := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	negative := bytes.Replace(usual, []byte("\x02\x08\x11\x22"), []byte("\x02\x08\x91\x22"), 1)
	unverified := routing.BackendTLS{SkipVerify: true}
	verified := routing.BackendTLS{ServerName: "box", CAs: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: usual}))}
	for name, c := range map[string]struct {
		certificate []byte
		suite       uint16
		spec        routing.BackendTLS
		status      int
	}{
		"RSA key exchange":           {usual, tls.TLS_RSA_WITH_AES_256_GCM_SHA384, unverified, 200},
		"a negative serial number":   {negative, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, unverified, 200},
		"3DES":                       {usual, tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA, unverified, 502},
		"verified":                   {usual, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, verified, 200},
		"verified, RSA key exchange": {usual, tls.TLS_RSA_WITH_AES_256_GCM_SHA384, verified, 502},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, Config{})
			config := &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{c.suite},
				Certificates: []tls.Certificate{{Certificate: [][]byte{c.certificate}, PrivateKey: key}}}
			listener := must(tls.Listen("tcp", "127.0.0.1:0", config))
			appliance := &http.Server{Handler: echo("box")}
			go appliance.Serve(listener)
			defer appliance.Close()
			s.endpoints("box", addrPort(listener.Addr()))
			backends := to("box")
			backends[0].TLS = &c.spec
			s.route(&routing.Rule{Backends: backends})
			s.get("/").want(c.status)
		})
	}
}
