package push

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyMissingLayersAreSent(t *testing.T) {
	r := newRegistry()
	p, _ := pusherOf(r)
	if _, err := p.Resolve(t.Context(), shop); !errors.Is(err, ErrNotFound) {
		t.Errorf("before the push: %v", err)
	}
	pushTo(t, imageOf(t, "base", "one"), r)
	second, _ := pushTo(t, imageOf(t, "base", "two"), r)
	third, _ := pushTo(t, imageOf(t, "base", "two"), r.on("POST", refuse(400, "", "an upload")))
	if got, err := p.Resolve(t.Context(), shop); got != second.Reference.Digest || second.SentLayers != 1 || third.SentBytes != 0 {
		t.Errorf("the tag names %s (%v) after %+v and %+v", got, err, second, third)
	}
}

func TestRefusalsAreFinal(t *testing.T) {
	denied := refuse(403, "DENIED", "ann may not push")
	for want, first := range map[string]fake{
		`which no node can run: build it with --platform "linux/arm64"`: newRegistry("linux/arm64"),
		"shop:1: ann may not push":                                      newRegistry().on("HEAD", refuse(403, "", "")).on("POST", denied),
		"no namespace":                                                  newRegistry().on("POST", refuse(404, "NAME_UNKNOWN", "no namespace")),
		"full\ufffd[2J":                                                 newRegistry().on("PATCH", refuse(507, "DENIED", "full\x1b[2J")),
		"server-3 is old":                                               newRegistry().on("PUT", refuse(409, "DENIED", "server-3 is old")),
	} {
		p, _ := pusherOf(first, newRegistry())
		_, err := p.Push(t.Context(), imageOf(t, "a"), shop)
		wantError(t, err, want)
	}
}

func TestNextServerTakesOver(t *testing.T) {
	for want, fault := range map[string]fake{
		"stalled":   func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"no leader": refuse(503, "UNAVAILABLE", "no leader"),
		"restarted": refuse(404, "BLOB_UPLOAD_UNKNOWN", "restarted"),
	} {
		for _, method := range []string{"GET", "PATCH", "PUT"} {
			synctest.Test(t, func(t *testing.T) {
				r := newRegistry()
				result, out := pushTo(t, imageOf(t, "a", "b"), r.on(method, fault), r)
				if strings.Count(out, want+"; trying server-2") != 1 || result.SentLayers != 2 || r.pull(t, "amd64") != "ab" {
					t.Errorf("%s in %s: %+v, with the output %q", want, method, result, out)
				}
			})
		}
	}
}

func TestPushGivesUpWithAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := pusherOf(newRegistry().on("PUT", refuse(503, "UNAVAILABLE", "no majority")))
		began := time.Now()
		_, err := p.Push(t.Context(), imageOf(t, "a"), shop)
		wantError(t, err, "no majority\nCheck the cluster with holt status, and repeat the command")
		if took := time.Since(began); took != 15*time.Second {
			t.Errorf("it gives up after %s", took)
		}
	})
}

func TestTheLastErrorIsThatOfAServerThatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := pusherOf(newRegistry().on("GET", refuse(503, "UNAVAILABLE", "no leader")))
		p.servers = append(p.servers, server{url: "server-2", transport: unreachable{}})
		_, err := p.Push(t.Context(), imageOf(t, "a"), shop)
		wantError(t, err, "no leader\nCheck the cluster")
	})
}

type unreachable struct{}

func (unreachable) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("no route to host")}
}

func TestSlowUplinkIsNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistry()
		_, out := pushTo(t, imageOf(t, "a"), r.on("PATCH", func(w http.ResponseWriter, req *http.Request) {
			var body bytes.Buffer
			for err := error(nil); err == nil; _, err = io.CopyN(&body, req.Body, 10) {
				time.Sleep(20 * time.Second)
			}
			req.Body = io.NopCloser(&body)
			r(w, req)
		}))
		if !strings.Contains(out, "sending: 100%") || strings.Contains(out, "trying") {
			t.Errorf("the output is %q", out)
		}
	})
}

type token string

func (token) Refused() {}

func (t token) Header(context.Context) (http.Header, error) {
	return http.Header{"Authorization": {string(t)}}, nil
}

func TestTokenAndBrokenConnection(t *testing.T) {
	r := newRegistry()
	serve := func(f fake) *httptest.Server {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Header.Get("Authorization") != "right" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			f(w, req)
		}))
		s.EnableHTTP2 = true
		s.StartTLS()
		t.Cleanup(s.Close)
		return s
	}
	dying := serve(r.on("PATCH", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	healthy := serve(r)
	c, err := client.New([]string{dying.URL, healthy.URL}, healthy.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	layer := make([]byte, 1<<20)
	rand.Read(layer[4:])
	img := imageOf(t, string(layer))

	var out strings.Builder
	c.Login = token("wrong")
	_, err = New(c, &out).Push(t.Context(), img, shop)
	wantError(t, err, "log in again")
	c.Login = token("right")
	_, err = New(c, &out).Push(t.Context(), img, shop)
	testkit.Must(t, err)
	if r.pull(t, "amd64") != string(layer) || strings.Count(out.String(), "trying") != 1 {
		t.Errorf("the layer does not arrive with the second attempt: %s", &out)
	}
}

func TestTarget(t *testing.T) {
	for _, c := range []struct{ name, namespace, want string }{
		{"shop", "", "holt.local/context/shop:latest"},
		{"web/shop:2", "staging", "holt.local/staging/web/shop:2"},
		{ShortName("registry.example.com:5000/team/shop:1"), "", "holt.local/context/shop:1"},
		{ShortName("holt.local/whoami:1"), "", "holt.local/context/whoami:1"},
		{ShortName("holt.local/staging/shop:2"), "", "holt.local/staging/shop:2"},
		{"holt.local/staging/shop", "other", "give only one"},
		{"holt.local/shop", "", "has a namespace"},
		{"shop:", "", "empty tag"},
		{"shop@sha256:00", "", "not a digest"},
		{"../shop", "", "not a valid name"},
	} {
		if to, err := Target(c.name, c.namespace, "context"); err != nil || to.String() != c.want {
			wantError(t, err, c.want)
		}
	}
}
