package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/server/api"
)

// serve sends r through a Gate whose page and OIDC handlers return 202. The fake API sets unsafe response headers, and echoes
// the token and headers that it received.
func serve(r *http.Request) *httptest.ResponseRecorder {
	accept := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) })
	g := gate.Gate{Page: accept, OIDC: accept, API: func(w http.ResponseWriter, r *http.Request, token string) {
		for _, name := range []string{"Set-Cookie", "Access-Control-Allow-Origin", "Content-Security-Policy", "Cache-Control"} {
			w.Header().Add(name, "unsafe")
		}
		fmt.Fprint(w, token, r.Header)
	}}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	return w
}

// ask sends the request that line describes: a method, a path and optional headers, as in "GET / Name=value".
func ask(line string) *httptest.ResponseRecorder {
	words := strings.Fields(line)
	r := httptest.NewRequest(words[0], "https://holt.test:6444"+words[1], nil)
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, "=")
		r.Header.Set(name, value)
	}
	return serve(r)
}

func TestRoutesAndRefusals(t *testing.T) {
	const (
		pod        = "GET /api/v1/namespaces/a/pods/b"
		foreignTab = " Sec-Fetch-Site=cross-site Sec-Fetch-Dest=document"
	)
	for want, lines := range map[int][]string{
		200: {"GET /api Origin=https://holt.test:6444 Sec-Fetch-Site=same-origin", "GET /version", "GET /apis/", pod + "/exec",
			"GET /api/v1/namespaces/proxy", "GET /apis/apps/v1/namespaces/proxy/deployments/proxy/scale", "GET /api/v1/nodes/proxy",
			"GET /apis/rbac.authorization.k8s.io/v1/clusterroles/system%3Anode",
			"GET /holt/v1/console/live", "GET /holt/v1/history/logs", "POST /holt/v1/plan", "GET /holt/v1/diagnosis", "GET /holt/v1/overview"},
		202: {"GET /", "GET /metrics", "GET /apps/a" + foreignTab, "GET /login/callback" + foreignTab},
		400: {pod + "%2Fproxy", pod + "//proxy", pod + "/x/../proxy", pod + "/%2570roxy", "GET //api/v1/nodes/a/proxy",
			"GET /holt/v1/console/%2e%2e/keys", "POST /login/redeem"},
		403: {pod + "/proxy", pod + "/proxy/", pod + ":80/%70roxy/a", pod + "/PROXY", "GET /api/v1/nodes/a/proxy/logs", "GET /api/v1/proxy/nodes/a",
			"GET /api/v1/watch/namespaces/a/services/b/proxy", "GET /apis/a.test/v1/things/b/proxy",
			"GET /holt/v1/keys", "GET /holt/v1/snapshot", "GET /holt/v1/overview/a", "POST /holt/v1/console/link", "POST /holt/v1/console/link/",
			"GET /api Origin=https://holt.test", "GET /api Origin=http://holt.test:6444", "OPTIONS /api Origin=null",
			"GET /api Sec-Fetch-Site=same-site", "GET /api" + foreignTab, "GET /login/oidc" + foreignTab, "POST /login/redeem Origin=null",
			"GET / Sec-Fetch-Site=cross-site Sec-Fetch-Dest=iframe", "GET /api Impersonate-Extra-A=b"},
		404: {"GET /login/logout"},
	} {
		for _, line := range lines {
			if w := ask(line); w.Code != want {
				t.Errorf("%s: %d %s, want %d", line, w.Code, w.Body, want)
			}
		}
	}
}

func TestHeadersAreFilteredBothWays(t *testing.T) {
	w := ask("GET /api Accept=a Cookie=b Authorization=c X-Remote-User=d Sec-WebSocket-Protocol=e,base64url.bearer.authorization.k8s.io.YW5u")
	if got := w.Body.String(); got != "annmap[Accept:[a] Sec-Websocket-Protocol:[e]]" {
		t.Errorf("the API got %s", got)
	}
	got := fmt.Sprint(w.Result().Header)
	for text, want := range map[string]bool{"unsafe": false, "Policy:[sandbox": true, "[nosniff]": true, "[no-store]": true} {
		if strings.Contains(got, text) != want {
			t.Errorf("%s, want %q: %t", got, text, want)
		}
	}
}

func FuzzNoProxyReachesTheAPI(f *testing.F) {
	for _, path := range []string{"/api/v1/namespaces/a/pods/b/proxy/c", "/apis/a/v1/watch/b/c/proxy", "/api/v1/proxy/nodes/a", "/api/v1/Watch/a/proxy"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: path}}
		if info := api.ParseRequest(r.Method, r.URL); serve(r).Code == http.StatusOK && (info.Subresource == "proxy" || info.Verb == "proxy") {
			t.Errorf("the proxy path %q reached the API", path)
		}
	})
}
