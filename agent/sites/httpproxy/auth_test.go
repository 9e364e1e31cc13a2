package httpproxy

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/holt-project/holt/internal/sites/routing"
)

// The hashes are from openssl.
const passwordFile = "\ufeffapr:$apr1$uQuv2C.I$FKvefrWnwDwKKQLcn5dJQ0\r\n# note\nsha:{SHA}zNktil/Z2OZYj1TuhevHHchq4k8=:note\nplain:x\n"

func TestBasicAuth(t *testing.T) {
	const password = "a password of some length"
	s := newSite(t, Config{})
	s.route(&routing.Rule{Status: 200, BasicAuth: &routing.BasicAuth{Realm: `a"b`, Users: "users"}})
	s.get("/").want(503)
	err := s.proxy.SetUsers("users", append([]byte(passwordFile+"bcrypt:"), must(bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost))...))
	equal(t, "the error names the line", strings.HasPrefix(fmt.Sprint(err), "line 4 "), true)
	login := func(name, password string) reply {
		return s.get("/", "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
	}
	for _, name := range []string{"apr", "sha", "bcrypt", "bcrypt"} {
		login(name, password).want(200)
		login(name, "").want(401, `WWW-Authenticate: Basic realm="a\"b"`)
	}
	login("unknown", password).want(401)
	login("plain", "x").want(401)
	s.proxy.SetUsers("users", []byte{})
	login("apr", password).want(401)
}

func TestExternalAuth(t *testing.T) {
	var server atomic.Value
	s := newSite(t, Config{DialExternal: func(_ context.Context, _, address string) (net.Conn, error) {
		equal(t, "the server", address, "a.test:80")
		return net.Dial("tcp", server.Load().(string))
	}})
	s.pods("web", echo("web"))
	server.Store(s.pods("auth", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-User", fmt.Sprintf("%s %s %s %s%s.", r.Method, r.RequestURI, r.Header.Get("X-Original-Url"), r.Header.Get("Cookie"), must(io.ReadAll(r.Body))))
		w.Header().Set("Set-Cookie", "new=1")
		w.WriteHeader(must(strconv.Atoi(r.Header.Get("Authorization"))))
	})[0].String())
	rules := []*routing.Rule{{Backends: to("web"), ExternalAuth: &routing.ExternalAuth{
		URL: "http://$http_host/check", SignIn: "/login", RequestHeaders: []string{"*"}, ResponseHeaders: []string{"x-user", "x-role"},
	}}}
	s.serve(routing.Host{Name: "a.test", Rules: rules}, routing.Host{Rules: rules})
	s.send("PUT /x", nil, "Authorization: 200", "Cookie: c", "X-User: root", "X-Role: root", "X_Role: root", "X-Original-Url: /").
		want(200, "Got-X-User: GET /check https://a.test/x c.", "Got-X-Role", "Got-X_Role", "Set-Cookie: new=1")
	s.get("/x", "Authorization: 401").want(302, "Location: /login?rd=https%3A%2F%2Fa.test%2Fx")
	s.get("/", "Authorization: 403", "Host: a.test:81").want(403, "X-User")
	s.get("/", "Authorization: 302").want(500)
	s.get("https://b.test", "Authorization: 200").want(500)

	s.route(&routing.Rule{Backends: to("web"), ExternalAuth: &routing.ExternalAuth{Backend: &to("auth")[0], PathPrefix: "/p", MaxBodyBytes: 4}})
	s.send("PUT /x", strings.NewReader("body"), "Authorization: 418", "Cookie: c").want(418, "X-User: PUT /p/x https://a.test/x body.")
	equal(t, "body", s.send("PUT /", strings.NewReader("body"), "Authorization: 200").body, "body")
	s.send("PUT /", strings.NewReader("longer")).want(413)
	s.endpoints("auth")
	s.get("/").want(500)
}
