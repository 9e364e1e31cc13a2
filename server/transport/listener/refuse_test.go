package listener_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

func TestAStoppingServerIgnoresNewClientsOfTheVirtualIP(t *testing.T) {
	w := newWorld(t)
	l := w.open()
	own := l.API().Addr().(*net.TCPAddr).AddrPort()
	virtual := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), own.Port())
	testkit.Must(t, l.AlsoOn(virtual))
	_, config := w.tls()
	config = config.Clone()
	config.InsecureSkipVerify = true // the certificate lacks the second address
	open, err := tls.Dial("tcp", virtual.String(), config)
	testkit.Must(t, err)
	defer open.Close()
	served, err := l.API().Accept()
	testkit.Must(t, err)
	defer served.Close()

	testkit.Must(t, l.Refuse())

	if _, err := net.Dial("tcp", own.String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new client of the server's own address gets %v, want a refusal", err)
	}
	_, err = net.DialTimeout("tcp", virtual.String(), 200*time.Millisecond)
	if netErr, ok := errors.AsType[net.Error](err); !ok || !netErr.Timeout() {
		t.Errorf("a new client of the virtual IP gets %v, want no answer", err)
	}
	_, err = io.WriteString(open, "x")
	testkit.Must(t, err)
	if _, err := io.ReadFull(served, make([]byte, 1)); err != nil {
		t.Errorf("the open connection is broken: %v", err)
	}
}
