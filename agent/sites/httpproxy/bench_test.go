package httpproxy

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"github.com/holt-project/holt/internal/sites/routing"
)

// answerEach sends reply for each head that it reads, until the connection fails.
func answerEach(conn net.Conn, reply []byte, isLast func() bool) {
	defer conn.Close()
	lines := bufio.NewReader(conn)
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return
		}
		if string(line) != "\r\n" {
			continue
		}
		if isLast() {
			return
		}
		conn.Write(reply)
	}
}

// BenchmarkRequest has a client and pods that allocate nothing, so all allocations are the proxy's.
func BenchmarkRequest(b *testing.B) {
	log := slog.New(slog.DiscardHandler)
	listen := func(serve func(net.Conn)) netip.AddrPort {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		b.Cleanup(func() { l.Close() })
		go Accept(l, serve, log)
		return addrPort(l.Addr())
	}
	pod := func(conn net.Conn) {
		go answerEach(conn, []byte("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\n"), func() bool { return false })
	}
	p := must(New(Config{Log: log}))
	defer p.Drain(context.Background())
	p.SetEndpoints(to("web")[0].Endpoints, []netip.AddrPort{listen(pod), listen(pod), listen(pod)})
	hosts := []routing.Host{{Rules: []*routing.Rule{{Backends: to("web")}}}}
	p.SetTable(&routing.Table{Listeners: []routing.Listener{{Port: 80, Protocol: routing.HTTP, Hosts: hosts}}})
	site := listen(func(conn net.Conn) { p.ServeConn(conn, netip.MustParseAddrPort("127.0.0.1:80")) })

	client := must(net.Dial("tcp", site.String()))
	const request = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n"
	b.ReportAllocs()
	io.WriteString(client, request)
	answerEach(client, []byte(request), func() bool { return !b.Loop() })
}
