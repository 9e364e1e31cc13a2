package relay_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/transport/relay"
)

func TestAPodsUnansweredHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		agent := relay.Target{URL: &url.URL{Scheme: "http", Host: "agent", Path: "/"},
			Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}}
		client := &http.Client{Transport: relay.Through(agent, "default", "silent"), Timeout: time.Second}
		go func() { _, _ = client.Get("https://pod:443") }()
		_, err := http.ReadRequest(bufio.NewReader(far))
		testkit.Must(t, err)
		_, err = io.WriteString(far, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		testkit.Must(t, err)
		testkit.Must(t, far.SetReadDeadline(time.Now().Add(time.Hour)))
		if _, err := io.Copy(io.Discard, far); err != nil {
			t.Errorf("the connection stays open: %v", err)
		}
	})
}
