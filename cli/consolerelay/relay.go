package consolerelay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/console"
	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/client"
)

// maxBody bounds a request in bytes. The relay holds the body, to repeat it at the next server.
const maxBody = 32 << 20

// Relay is the console of one kubeconfig.
type Relay struct {
	origin string
	logins logins
	gate   gate.Gate
	proxy  httputil.ReverseProxy
}

// New returns a relay that browsers reach at address.
func New(c *client.Client, address string) *Relay {
	r := &Relay{origin: "http://" + address}
	r.gate = gate.Gate{Options: func() gate.Options { return gate.Options{Relay: true} },
		Redeem: r.logins.redeem, Logout: r.logins.logout, API: r.serveAPI, Page: console.Page()}
	r.proxy = httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: servers{c},
		ErrorLog:     log.New(io.Discard, "", 0), // the page reports a broken stream
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { gate.Fail(w, err) }}
	return r
}

// Link returns a new one-time link.
func (r *Relay) Link() string { return gate.Link(r.origin, r.logins.newCode()) }

// Serve serves until ctx ends.
func (r *Relay) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: r, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, ErrorLog: r.proxy.ErrorLog,
		BaseContext: func(net.Listener) context.Context { return ctx }}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the result
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ServeHTTP accepts any port in Host, because ssh may forward another port to the relay.
func (r *Relay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if host := (&url.URL{Host: req.Host}).Hostname(); host != "127.0.0.1" && host != "localhost" {
		http.Error(w, "open the console at "+r.origin, http.StatusForbidden)
		return
	}
	r.gate.ServeHTTP(w, req)
}

func (r *Relay) serveAPI(w http.ResponseWriter, req *http.Request, token string) {
	login, ok := r.logins.find(token)
	if !ok {
		gate.Fail(w, gate.Errorf(http.StatusUnauthorized, "you are not logged in: %s", nextStep))
		return
	}
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	defer context.AfterFunc(login.active, cancel)()
	r.proxy.ServeHTTP(w, req.WithContext(ctx))
}

// servers sends each request to a server that answers.
type servers struct{ client *client.Client }

func (s servers) RoundTrip(req *http.Request) (*http.Response, error) {
	out := client.Request{Method: req.Method, Path: req.URL.EscapedPath(), Query: req.URL.RawQuery, Header: req.Header,
		Resumable: true} // the page connects again when a stream breaks
	if req.Body != nil {
		var err error
		if out.Body, err = io.ReadAll(http.MaxBytesReader(nil, req.Body, maxBody)); err != nil {
			return nil, gate.Errorf(http.StatusBadRequest, "read the request: %v", err)
		}
	}
	resp, err := s.client.Send(req.Context(), out)
	if apierrors.IsUnauthorized(err) { // the client now reads its token file again, or runs its plugin
		resp, err = s.client.Send(req.Context(), out)
	}
	if _, answered := errors.AsType[*apierrors.StatusError](err); err != nil && !answered {
		err = fmt.Errorf("holt console got no answer from the cluster: %w", err)
	}
	return resp, err
}
