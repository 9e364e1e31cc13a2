package backups

import (
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// proxy passes the servers' requests on to MinIO, and can hold back one response. The request has taken effect by then, so a
// process that is killed meanwhile has completed exactly that step, but does not know it.
type proxy struct {
	url string

	mu   sync.Mutex
	trap *trap // guarded by mu
}

// matcher selects a response. The proxy never calls it concurrently.
type matcher func(*http.Response) bool

// trap holds the first response that matches until release is called.
type trap struct {
	matches  matcher
	caught   chan struct{}
	released chan struct{}
	release  func()
}

func startProxy(t *testing.T, minio *harness.MinIO) *proxy {
	target, err := url.Parse(minio.Endpoint())
	testkit.Must(t, err)
	listener, err := net.Listen("tcp", netip.AddrPortFrom(minio.Address, 0).String())
	testkit.Must(t, err)
	p := &proxy{url: "http://" + listener.Addr().String()}
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // the signature covers it
		},
		ModifyResponse: p.holdIfTrapped,
		// Killed servers break their requests off, which is not worth logging.
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}}
	served := make(chan error)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		testkit.Must(t, server.Close())
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return p
}

// setTrap replaces any earlier trap. The response is released at the latest when the test ends.
func (p *proxy) setTrap(t *testing.T, matches matcher) *trap {
	next := &trap{matches: matches, caught: make(chan struct{}), released: make(chan struct{})}
	next.release = sync.OnceFunc(func() { close(next.released) })
	t.Cleanup(next.release)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trap = next
	return next
}

func (t *trap) hasCaught() bool {
	select {
	case <-t.caught:
		return true
	default:
		return false
	}
}

func (p *proxy) holdIfTrapped(response *http.Response) error {
	p.mu.Lock()
	current := p.trap
	isCaught := current != nil && response.StatusCode < http.StatusMultipleChoices && current.matches(response)
	if isCaught {
		p.trap = nil
	}
	p.mu.Unlock()
	if isCaught {
		close(current.caught)
		<-current.released
	}
	return nil
}

// request matches the requests with a method whose path contains a text.
func request(method, text string) matcher {
	return func(response *http.Response) bool {
		return response.Request.Method == method && strings.Contains(response.Request.URL.Path, text)
	}
}
