package listener

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// kubectl allows a handshake 10 s. A starved machine needs them.
func TestAHandshakeOutwaitsItsClientAndThenEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Listener{server: &tls.Config{}, log: slog.New(slog.DiscardHandler), lifetime: t.Context()}
		client, server := net.Pipe()
		go l.handshake(server)
		began := time.Now()
		_, err := client.Read(make([]byte, 1))
		if waited := time.Since(began); err != io.EOF || waited <= 10*time.Second || waited > time.Minute {
			t.Errorf("%v after %s; want EOF after more than 10 s, and within a minute", err, waited)
		}
	})
}
