package httpproxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

var (
	asleep     = appsleep.MarkAsleep(1)
	webService = types.NamespacedName{Name: "web"}
)

func (s *site) activity() *appsleep.Activity {
	return s.proxy.Activity([]appsleep.Target{{NamespacedName: webService}})[0]
}

// openToPods counts the requests and streams to the test's pods, which all listen on one address.
func (s *site) openToPods() int64 {
	return s.proxy.Activity([]appsleep.Target{{Pod: netip.MustParseAddr("127.0.0.1")}})[0].Open
}

func (s *site) waiters() int64 { return s.proxy.endpoints.activities.of(webService).waiting.Load() }

// inBackground starts a request, and returns a function that waits for its reply.
func inBackground(send func() reply) func() reply {
	done := make(chan reply, 1)
	go func() { done <- send() }()
	return func() reply { return <-done }
}

func TestARequestWakesTheAppAndIsServed(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		var wake atomic.Pointer[appsleep.WakeRequest]
		s.proxy.config.Wake = func(r appsleep.WakeRequest) { wake.Store(&r) }
		s.route(&routing.Rule{Source: routing.Source{Kind: "Ingress", Name: "wiki"}, Backends: web})
		s.pods("web", echo("old"))
		s.proxy.SetMark(webService, asleep)
		long := strings.Repeat("x", 3*maxReplay)
		shortReply := inBackground(func() reply { return s.send("POST /", strings.NewReader("early")) })
		longReply := inBackground(func() reply { return s.send("POST /", unsized(long)) })
		eventually(t, "both requests wait", func() bool { return s.waiters() == 2 && wake.Load() != nil })
		equal(t, "the wake", *wake.Load(), appsleep.WakeRequest{Service: "web", Client: netip.MustParseAddr("127.0.0.1"), Site: "ingress/wiki"})
		equal(t, "the mark", s.activity().Mark, asleep)

		s.endpoints("web", refusingAddr(t))
		s.proxy.SetMark(webService, appsleep.MarkAwake)
		silent := s.proxy.endpoints.services.get(web[0].Endpoints).endpoints[0]
		eventually(t, "the pod has refused several dials", func() bool { return silent.counter().Total > 6 })
		equal(t, "the requests that have kept their places", s.waiters(), 2)
		equal(t, "refused before the pod listens", s.activity().Refused, true)
		s.pods("web", echo("new"))
		equal(t, "the short body", shortReply().want(200, "Pod: new").body, "early")
		equal(t, "the long body comes back", longReply().want(200, "Pod: new").body == long, true)
		equal(t, "waiters", s.waiters(), 0)
		equal(t, "refused afterwards", s.activity().Refused, false)
	})
}

func TestATLSStreamWaitsForTheApp(t *testing.T) {
	s := newSite(t, Config{})
	s.listen(routing.Listener{Port: 443, Protocol: routing.TLSPassthrough, Hosts: []routing.Host{{Rules: []*routing.Rule{{Backends: to("web")}}}}})
	s.proxy.SetMark(webService, asleep)
	answer := inBackground(func() reply { return s.get("/") })
	eventually(t, "the stream waits", func() bool { return s.waiters() == 1 })
	certificate, _ := newCertificate("pod")
	s.endpoints("web", s.start(&http.Server{Handler: echo("tls"), TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}}}))
	s.proxy.SetMark(webService, appsleep.MarkAwake)
	answer().want(200, "Pod: tls")
	equal(t, "open streams", s.activity().Open, 1)
	equal(t, "open streams to the pod", s.openToPods(), 1)
}

// newPipeSite returns a site without sockets, for synctest. Its Service is asleep, and its pods refuse all connections.
func newPipeSite(t *testing.T, wakes *atomic.Int32) *site {
	s := &site{t: t, proxy: must(New(Config{
		Log:  slog.New(slog.DiscardHandler),
		Wake: func(appsleep.WakeRequest) { wakes.Add(1) },
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
	}))}
	t.Cleanup(func() { s.proxy.Drain(t.Context()) })
	s.route(&routing.Rule{Backends: to("web")})
	s.proxy.SetMark(webService, asleep)
	return s
}

// getThroughPipe sends a request, and returns its connection and a function that waits for the reply.
func (s *site) getThroughPipe() (net.Conn, func() reply) {
	client, server := net.Pipe()
	s.proxy.ServeConn(server, netip.MustParseAddrPort("127.0.0.1:80"))
	defer synctest.Wait()
	return client, inBackground(func() reply {
		defer client.Close()
		io.WriteString(client, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
		answer, err := http.ReadResponse(bufio.NewReader(client), nil)
		return s.read("GET /", answer, err)
	})
}

func TestWaitingRequestsTakeTurnsToDial(t *testing.T) {
	for name, c := range map[string]struct {
		dialTakes        time.Duration
		wantMilliseconds []int64
	}{
		"quick dials":      {3 * time.Millisecond, []int64{0, 4, 8, 12, 16, 20}},
		"unanswered dials": {time.Second, []int64{0, 20, 40, 60, 80, 100, 120, 140, 160, 180, 200, 220, 1000}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				requests := len(c.wantMilliseconds)
				s := newPipeSite(t, new(atomic.Int32))
				dials := make(chan time.Time, requests)
				s.proxy.config.Dial = func(context.Context, string, string) (net.Conn, error) {
					dials <- time.Now()
					time.Sleep(c.dialTakes)
					proxyEnd, podEnd := net.Pipe()
					go answerSlowly(podEnd)
					return proxyEnd, nil
				}
				var answers []func() reply
				for range requests {
					_, answer := s.getThroughPipe()
					answers = append(answers, answer)
				}
				s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1"))
				woken := time.Now()
				s.proxy.SetMark(webService, appsleep.MarkAwake)
				for _, want := range c.wantMilliseconds {
					equal(t, "the time of a dial", (<-dials).Sub(woken).Milliseconds(), want)
				}
				for _, answer := range answers {
					answer().want(204)
				}
			})
		})
	}
}

func TestWaitingRequestsOutlastAFullListenQueue(t *testing.T) {
	for fullFor, wantStatus := range map[time.Duration]int{20 * time.Second: 204, time.Hour: 503} {
		synctest.Test(t, func(t *testing.T) {
			s := newPipeSite(t, new(atomic.Int32))
			began := time.Now()
			s.proxy.config.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				if time.Since(began) < fullFor {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				proxyEnd, podEnd := net.Pipe()
				go answerSlowly(podEnd)
				return proxyEnd, nil
			}
			var answers []func() reply
			for range 100 {
				_, answer := s.getThroughPipe()
				answers = append(answers, answer)
			}
			time.Sleep(10 * time.Second)
			s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1"))
			s.proxy.SetMark(webService, appsleep.MarkAwake)
			for _, answer := range answers {
				answer().want(wantStatus)
			}
			equal(t, "the wait was bounded", time.Since(began) <= appsleep.MaxWait+connectTimeout, true)
			equal(t, "unanswered dials", len(s.proxy.endpoints.activities.of(webService).turns.unanswered), 0)
		})
	}
}

// answerSlowly serves one request, and takes a second for it.
func answerSlowly(c net.Conn) {
	defer c.Close()
	if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
		time.Sleep(time.Second)
		io.WriteString(c, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
	}
}

func TestHowAWaitEnds(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*site)
		status       int
		after        time.Duration
		retryAfter   string
		text         string
		repeatsWakes bool
	}{
		"the app stays asleep": {func(*site) {}, 503, appsleep.MaxWait, "5", "did not start in time", true},
		"scaled to zero":       {func(s *site) { s.proxy.SetMark(webService, "") }, 503, 0, "", "no ready endpoint", false},
		"the old pod has gone, and no new one starts": {func(s *site) {
			s.proxy.config.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.EHOSTUNREACH }
			s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1"))
			s.proxy.SetMark(webService, appsleep.MarkReplacingSlowly)
		}, 503, appsleep.MaxWait, "5", "did not start in time", false},
		"the pod never listens": {func(s *site) {
			s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1")) // newPipeSite's Dial opens no socket
			s.proxy.SetMark(webService, appsleep.MarkAwake)
		}, 502, appsleep.MaxWait, "", "valid response", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var wakes atomic.Int32
				s := newPipeSite(t, &wakes)
				began := time.Now()
				_, answer := s.getThroughPipe()
				c.change(s)
				got := answer().want(c.status, "Retry-After: "+c.retryAfter)
				equal(t, got.body, strings.Contains(got.body, c.text), true)
				equal(t, "the wait", time.Since(began), c.after)
				equal(t, "the wake was repeated", wakes.Load() > 50, c.repeatsWakes)
				equal(t, "waiters", s.waiters(), 0)
			})
		})
	}
}

func TestARequestWaitsThirtySecondsForAReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPipeSite(t, new(atomic.Int32))
		s.proxy.SetMark(webService, appsleep.MarkReplacing(time.Now().Add(time.Hour)))
		began := time.Now()
		_, answer := s.getThroughPipe()
		answer().want(503, "Retry-After: 5")
		equal(t, "the wait", time.Since(began), 30*time.Second)
	})
}

func TestARequestThatIsDialingWhenItsAppFallsAsleepWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wakes atomic.Int32
		s := newPipeSite(t, &wakes)
		s.proxy.config.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1"))
		s.proxy.SetMark(webService, appsleep.MarkAwake)
		_, answer := s.getThroughPipe()
		synctest.Wait()
		s.proxy.SetMark(webService, asleep)
		s.endpoints("web")
		answer().want(503, "Retry-After: 5")
		equal(t, "it has asked for a wake", wakes.Load() > 0, true)
	})
}

func TestTheWaitersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wakes atomic.Int32
		s := newPipeSite(t, &wakes)
		s.proxy.endpoints.activities.of(webService).waiting.Add(appsleep.MaxWaiters - 1)
		last, _ := s.getThroughPipe()
		_, tooMany := s.getThroughPipe()
		got := tooMany().want(503, "Retry-After: 5")
		equal(t, got.body, strings.Contains(got.body, "too many requests"), true)
		equal(t, "wakes", wakes.Load(), 1)
		equal(t, "waiters", s.waiters(), appsleep.MaxWaiters)

		last.Close()
		time.Sleep(2 * time.Second)
		equal(t, "waiters after a client has left", s.waiters(), appsleep.MaxWaiters-1)
	})
}

func TestAnInvalidBackendWakesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wakes atomic.Int32
		s := newPipeSite(t, &wakes)
		invalid := to("web")
		invalid[0].Invalid = true
		s.route(&routing.Rule{Backends: invalid})
		_, answer := s.getThroughPipe()
		answer().want(500)
		equal(t, "wakes", wakes.Load(), 0)
	})
}

func TestActivityCountsStreamsAndWebSockets(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	equal(t, "the activity without endpoints", s.activity(), nil)
	s.pods("web", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/stream" {
			echoTunnel(w, r)
			return
		}
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	if a := s.activity(); a == nil || a.Mark != "" {
		t.Fatalf("the activity before the mark has arrived is %v, want one without a mark", a)
	}

	socket := s.dial("80")
	io.WriteString(socket, upgradeRequest+"websocket\r\n\r\n")
	s.read("upgrade", must(http.ReadResponse(bufio.NewReader(socket), nil)), nil).want(101)
	s.proxy.SetMark(webService, appsleep.MarkAwake)
	stream := must(s.open("GET /stream", nil))
	equal(t, "open", s.activity().Open, 2)
	stream.Body.Close()
	eventually(t, "only the WebSocket is open", func() bool { return s.activity().Open == 1 })
	beforeClose := time.Now()
	socket.Close()
	eventually(t, "nothing is open", func() bool { return s.activity().Open == 0 })
	equal(t, "the idle time began with the last close", s.activity().Idle <= time.Since(beforeClose), true)
}

func TestAPodsRequestsOutliveTheirService(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	arrived := make(chan struct{})
	mayAnswer := make(chan struct{})
	s.pods("web", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/slow" {
			echoTunnel(w, r)
			return
		}
		close(arrived)
		<-mayAnswer
	})
	socket := s.dial("80")
	io.WriteString(socket, upgradeRequest+"websocket\r\n\r\n")
	s.read("upgrade", must(http.ReadResponse(bufio.NewReader(socket), nil)), nil).want(101)
	slowReply := inBackground(func() reply { return s.get("/slow") })
	<-arrived

	s.endpoints("web")
	equal(t, "open without endpoints", s.openToPods(), 2)
	close(mayAnswer)
	slowReply().want(200)
	eventually(t, "only the WebSocket is open", func() bool { return s.openToPods() == 1 })
	socket.Close()
	eventually(t, "nothing is open", func() bool { return s.openToPods() == 0 })
}
