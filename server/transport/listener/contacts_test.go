package listener_test

import (
	"crypto/x509"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/transport/listener"
)

func TestContacts(t *testing.T) {
	w := newWorld(t)
	l := w.open(pki.ServersGroup)
	contacts := listener.NewContacts(func(c *x509.Certificate) (string, bool) { return c.Subject.CommonName, true })
	closed := make(chan struct{})
	web := &http.Server{TLSConfig: l.TLS(), Handler: http.NotFoundHandler(), ConnState: func(c net.Conn, state http.ConnState) {
		contacts.Track(c, state)
		if state == http.StateClosed {
			close(closed)
		}
	}}
	go func() { _ = web.Serve(l.API()) }()
	defer web.Close()

	_, config := w.tls()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}
	resp, err := client.Get("https://" + l.API().Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if !contacts.Heard("x", time.Hour) || contacts.Heard("y", time.Hour) {
		t.Error("the client is not heard, or another client is")
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for ticks := 0; contacts.Heard("x", 50*time.Millisecond); ticks++ {
		<-tick.C
		if ticks > 3000 {
			t.Fatal("a silent client is still heard")
		}
	}
	_ = web.Close()
	<-closed
	if contacts.Heard("x", time.Hour) {
		t.Error("a client without a connection is heard")
	}
}
