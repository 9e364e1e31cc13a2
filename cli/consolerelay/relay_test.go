package consolerelay_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"github.com/holt-project/holt/cli/consolerelay"
	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// staleLogin has a good token only after a refusal.
type staleLogin struct{ token string }

func (l *staleLogin) Refused() { l.token = "Bearer fresh" }
func (l *staleLogin) Header(context.Context) (http.Header, error) {
	return http.Header{"Authorization": {l.token}}, nil
}

// echo sends the request's headers and body back. A GET then stays open.
func echo(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer fresh" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	seen := fmt.Appendf(nil, "%v %s", r.Header, must(io.ReadAll(r.Body)))
	jsonstream.Serve(w, r, func(ctx context.Context, send jsonstream.Send) {
		if send(seen) == nil && r.Method == http.MethodGet {
			<-ctx.Done()
		}
	})
}

func start(t *testing.T, firstServers ...string) (relay *consolerelay.Relay, address, token string) {
	api := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	api.EnableHTTP2 = true
	api.StartTLS()
	t.Cleanup(api.Close)
	roots := x509.NewCertPool()
	roots.AddCert(api.Certificate())
	c := must(client.New(append(firstServers, api.URL), &tls.Config{RootCAs: roots}, "test"))
	c.Login = &staleLogin{}
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	relay = consolerelay.New(c, l.Addr().String())
	go relay.Serve(t.Context(), l)
	return relay, l.Addr().String(), redeem(relay, relay.Link())
}

func post(relay http.Handler, url, token, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPost, url, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token)
	relay.ServeHTTP(w, r)
	return w
}

func redeem(relay http.Handler, link string) string {
	origin, code, _ := strings.Cut(link, "/#code=")
	var grant gate.Grant
	_ = json.Unmarshal(post(relay, origin+gate.PathRedeem, "", `{"code":"`+code+`"}`).Body.Bytes(), &grant)
	return grant.Token
}

func TestALinkWorksOnceWithinTwoMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		relay := consolerelay.New(nil, "127.0.0.1:1")
		first := relay.Link()
		second := relay.Link()
		if redeem(relay, first+"X") != "" || redeem(relay, first) == "" || redeem(relay, first) != "" {
			t.Error("only the first use of the right code must work")
		}
		time.Sleep(2*time.Minute + time.Second)
		if redeem(relay, second) != "" {
			t.Error("an expired link works")
		}
	})
}

func TestARequestNeedsTheTokenAndALocalHost(t *testing.T) {
	relay, address, token := start(t)
	for _, c := range []struct {
		host, token string
		want        int
	}{{address, token, 200}, {"localhost:9", token, 200}, {address, "", 401}, {address, "fresh", 401}, {"127.0.0.1.example", token, 403}} {
		w := post(relay, "http://"+c.host+"/api/v1/pods", c.token, "the body")
		if got := w.Body.String(); w.Code != c.want || strings.Contains(got, token) || strings.Contains(got, "the body") != (c.want == 200) {
			t.Errorf("%+v: %d %s", c, w.Code, got)
		}
	}
}

func TestStreamsPassASilentServerAndEndAtLogout(t *testing.T) {
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	relay, address, token := start(t, "https://"+silent.Addr().String())
	dialer := websocket.Dialer{Subprotocols: []string{jsonstream.Protocol,
		"base64url.bearer.authorization.k8s.io." + base64.RawURLEncoding.EncodeToString([]byte(token))}}
	socket, _, err := dialer.Dial("ws://"+address+"/holt/v1/console/live", http.Header{"Origin": {"http://" + address}})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if _, seen, err := socket.ReadMessage(); err != nil || strings.Contains(string(seen), "base64url") || socket.Subprotocol() != jsonstream.Protocol {
		t.Fatalf("the server saw %s: %v", seen, err)
	}
	r := must(http.NewRequest(http.MethodGet, "http://"+address+"/api/v1/pods?watch=1", nil))
	r.Header.Set("Authorization", "Bearer "+token)
	watch := must((&http.Client{Timeout: time.Minute}).Do(r)).Body
	defer watch.Close()
	must(watch.Read(make([]byte, 1)))

	post(relay, "http://"+address+gate.PathLogout, token, "")
	if _, err := io.ReadAll(watch); os.IsTimeout(err) {
		t.Fatal("the watch goes on")
	}
	if _, _, err := socket.ReadMessage(); err == nil || post(relay, "http://"+address+"/api", token, "").Code != 401 {
		t.Error("the login goes on")
	}
}

func TestTheBrowserGetsThePrivateFileAndNotTheLink(t *testing.T) {
	browser := filepath.Join(t.TempDir(), "browser")
	must(0, os.WriteFile(browser, []byte("#!/bin/sh\n{ echo \"$@\"; ls -l \"$1\"; cat \"$1\"; } >\"$0.out\"; exit 1\n"), 0o700))
	t.Setenv("BROWSER", browser)
	if consolerelay.OpenBrowser(t.Context(), "/#code=SECRET") == nil {
		t.Error("the browser's failure is not reported")
	}
	args, file, _ := strings.Cut(string(must(os.ReadFile(browser+".out"))), "\n")
	if _, err := os.Stat(args); err == nil || strings.Contains(args, "SECRET") || !strings.HasPrefix(file, "-rw-------") || !strings.Contains(file, "SECRET") {
		t.Errorf("arguments %q, file %q, afterwards %v", args, file, err)
	}
}
