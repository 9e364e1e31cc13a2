package streams

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// DialProtocol is the Upgrade protocol with which a server tunnels a TCP connection to a pod.
const DialProtocol = "holt-tcp"

// dialHandler connects a server to a port on a pod's address. It dials from the node, so servers need no route to pods.
type dialHandler struct {
	source Source
	log    *slog.Logger
}

func (h *dialHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.ParseUint(r.PathValue("port"), 10, 16)
	if err != nil || port == 0 || !strings.EqualFold(r.Header.Get("Upgrade"), DialProtocol) {
		writeError(w, apierrors.NewBadRequest("the request needs a valid port and the header Upgrade: "+DialProtocol), h.log)
		return
	}
	network, err := networkOf(h.source, r.PathValue("namespace"), r.PathValue("pod"))
	if err != nil {
		writeError(w, err, h.log)
		return
	}
	pod, err := dialTCP(r.Context(), netip.AddrPortFrom(network.addr, uint16(port)))
	if err != nil {
		writeError(w, apierrors.NewServiceUnavailable(err.Error()), h.log)
		return
	}
	defer pod.Close()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	server, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		writeError(w, apierrors.NewInternalError(err), h.log)
		return
	}
	defer server.Close()
	// If this write fails, the server has gone and there is nobody to tell.
	if _, err := fmt.Fprintf(server, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", DialProtocol); err != nil {
		return
	}
	splice(ctx, pod, server, rw) // a failed copy closes both connections, and is not reported
}

// splice copies in both directions until both are done or one fails. A server closes its side only when it has no more use
// for a response, so the pod then has closeTimeout to finish before it is disconnected.
func splice(ctx context.Context, pod *net.TCPConn, server net.Conn, in io.Reader) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		pod.Close()
		server.Close()
	})
	defer stop()
	var sending sync.WaitGroup
	sending.Go(func() {
		if _, err := io.Copy(onlyWriter{pod}, in); err != nil {
			cancel() // closes both connections, which also ends the other direction
		}
		// The half-closes and the deadline fail only on a connection that is already closed or broken.
		_ = pod.CloseWrite()
		_ = pod.SetReadDeadline(time.Now().Add(closeTimeout))
	})
	if _, err := io.Copy(onlyWriter{server}, onlyReader{pod}); err != nil {
		cancel()
	}
	if half, ok := server.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	sending.Wait()
}
