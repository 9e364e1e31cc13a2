package recovery

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// listenAsOldServer accepts connections until the test is over, and returns its address.
func listenAsOldServer(t *testing.T, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serve(conn)
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	return l.Addr().String()
}

func TestRestoreNeverTakesAListenerForAServerThatIsGone(t *testing.T) {
	t.Parallel()
	now := time.Now()
	longAgo := now.AddDate(-3, 0, 0)
	own, err := pki.NewAuthority(longAgo)
	testkit.Must(t, err)
	unknown, err := pki.NewAuthority(now)
	testkit.Must(t, err)
	issue := func(authority *pki.Authority, at time.Time) pki.Identity {
		subject := pki.Subject{User: "old", Groups: []string{pki.ServersGroup}, IPs: []net.IP{{127, 0, 0, 1}}}
		pair, err := authority.Issue(subject, at)
		testkit.Must(t, err)
		return pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
	}
	rotated := issue(unknown, now)
	rotated.Lineage, err = own.CrossSign(unknown)
	testkit.Must(t, err)
	expiredAndRotated := issue(unknown, longAgo)
	expiredAndRotated.Lineage = rotated.Lineage
	handshakeAs := func(id pki.Identity) func(net.Conn) {
		config, err := id.ServerTLS()
		testkit.Must(t, err)
		return func(conn net.Conn) { _ = tls.Server(conn, config).HandshakeContext(t.Context()) }
	}

	for name, c := range map[string]struct {
		serve      func(net.Conn)
		recognized bool
	}{
		"a valid certificate":      {handshakeAs(issue(own, now)), true},
		"an expired certificate":   {handshakeAs(issue(own, longAgo)), true},
		"a rotated CA":             {handshakeAs(rotated), true},
		"rotated and expired":      {handshakeAs(expiredAndRotated), true},
		"a CA that is not known":   {handshakeAs(issue(unknown, now)), false},
		"a process that is frozen": {func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }, false},
		"another protocol":         {func(conn net.Conn) { _, _ = io.WriteString(conn, "SSH-2.0-other\r\n") }, false},
	} {
		address := listenAsOldServer(t, c.serve)
		r := restore{target: Target{IgnoredListeners: []string{"127.0.0.1:1"}}, identity: issue(own, now)}
		r.cluster.Trust = r.identity.Trust()
		want := "--ignore-listener " + address
		if c.recognized {
			want = "is still running at " + address
		}
		if err := r.checkGone(t.Context(), []string{address}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}

		r.target.IgnoredListeners = []string{address}
		err := r.checkGone(t.Context(), []string{address})
		rejected := err != nil
		if rejected != c.recognized {
			t.Errorf("%s, with --ignore-listener: %v", name, err)
		}
	}
}
