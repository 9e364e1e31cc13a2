package kubeconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

// fixture is a folder with credentials, and a server that echoes the credentials. It refuses the token "stale1".
type fixture struct {
	t        *testing.T
	dir, url string
	ann      pki.Identity
}

func newFixture(t *testing.T, serverGroup string, changes ...func(*http.Server)) fixture {
	long := time.Now().AddDate(-2, 0, 0)
	authority, err := pki.NewAuthority(long)
	testkit.Must(t, err)
	issue := func(s pki.Subject, at time.Time) pki.Identity {
		pair, err := authority.Issue(s, at)
		testkit.Must(t, err)
		return pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
	}
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer stale1" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		for _, c := range r.TLS.PeerCertificates {
			fmt.Fprint(w, "certificate ", c.Subject.CommonName)
		}
		fmt.Fprint(w, r.Header["Authorization"], r.Header["Impersonate-User"], r.Header["Impersonate-Group"], r.Header.Values("Impersonate-Extra-a%2Fb"))
	}))
	web.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	web.TLS, err = issue(pki.Subject{User: "s", Groups: []string{serverGroup}, IPs: []net.IP{{127, 0, 0, 1}}}, time.Now()).ServerTLS()
	testkit.Must(t, err)
	for _, change := range changes {
		change(web.Config)
	}
	web.StartTLS()
	t.Cleanup(web.Close)
	f := fixture{t, t.TempDir(), web.URL, issue(pki.Subject{User: "ann"}, time.Now())}
	old := issue(pki.Subject{User: "old"}, long)
	f.write("ca.pem", "\ufeff"+string(authority.CertPEM))
	f.write("ann.pem", string(f.ann.CertPEM)+string(f.ann.KeyPEM))
	f.write("old.pem", string(old.CertPEM)+string(old.KeyPEM))
	f.write("token", "\xff\xfeo\x00k\x00\r\x00\n\x00")
	testkit.Must(t, os.Symlink("/bin/sh", f.dir+"/shell"))
	return f
}

func (f fixture) write(name, text string) string {
	testkit.Must(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
	return filepath.Join(f.dir, name)
}

func (f fixture) config(cluster, user string) string {
	return f.write("config", fmt.Sprintf("current-context: c\ncontexts: [{name: c, context: {cluster: c, user: u}}]\n"+
		"clusters: [{name: c, cluster: {server: %q, %s}}]\nusers: [{name: u, user: {%s}}]", f.url, cmp.Or(cluster, "certificate-authority: ca.pem"), user))
}

// plugin returns a user whose plugin prints the status, with the number of its run in place of RUN.
func (f fixture) plugin(status string) string {
	const script = `echo "$KUBERNETES_EXEC_INFO" | grep '"server":"https' >>"$0" && printf %s "$OUT" | sed "s/RUN/$(wc -l <"$0")/"`
	return fmt.Sprintf("exec: {apiVersion: %s/v1, command: ./shell, args: [-c, %q, %q], provideClusterInfo: true, env: [{name: OUT, value: %q}]}",
		pluginGroup, script, f.t.TempDir()+"/runs", `{"apiVersion":"`+pluginGroup+`/v1","status":{`+status+`}}`)
}

// want checks the outcome of a client's second request.
func (f fixture) want(paths, want string) {
	f.t.Helper()
	var got []byte
	c, err := Connect(f.t.Context(), paths, "test")
	if err == nil {
		defer c.Close()
		_, _ = c.Fetch(f.t.Context(), "/")
		got, err = c.Fetch(f.t.Context(), "/")
	}
	if !strings.Contains(fmt.Sprint(string(got), err), want) {
		f.t.Errorf("got %q, %v; want %s", got, err, want)
	}
}

// slowFixture has a server that takes 1.5 s to accept a connection.
func slowFixture(t *testing.T) fixture {
	return newFixture(t, pki.ServersGroup, func(s *http.Server) {
		s.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
			sleep.For(t.Context(), 1500*time.Millisecond) // this delay is the fault, and no wait for a condition
			return ctx
		}
	})
}

func TestTheOnlyServerMayBeSlow(t *testing.T) {
	testkit.Slow(t)
	f := slowFixture(t)
	c, err := Connect(t.Context(), f.config("", "token: t"), "test")
	testkit.Must(t, err)
	defer c.Close()
	_, err = c.Fetch(t.Context(), "/")
	testkit.Must(t, err)
}

func TestASlowServerAnswersForADeadOne(t *testing.T) {
	testkit.Slow(t)
	f := slowFixture(t)
	current, err := Load(f.config("", "token: t"))
	testkit.Must(t, err)
	dead := httptest.NewServer(nil)
	dead.Close()
	current.servers = append(current.servers, "https://"+dead.Listener.Addr().String())
	c, err := current.ConnectAll(t.Context(), "test")
	testkit.Must(t, err)
	defer c.Close()
	_, err = c.Fetch(t.Context(), "/")
	testkit.Must(t, err)
}

func TestUsers(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	for _, c := range [][2]string{
		{"client-certificate: ann.pem, client-key: ann.pem", "certificate ann[]"},
		{"client-certificate: old.pem, client-key: old.pem", "expired at"},
		{"token: t, as: bob, as-groups: [a, b], as-user-extra: {a/b: [c]}", "[Bearer t] [bob] [a b] [c]"},
		{"token: stale1", "log in again"},
		{"token: stale1", "ask an administrator for a new kubeconfig"},
		{"tokenFile: token", "[Bearer ok]"},
		{"auth-provider: {name: oidc, config: {id-token: id}}", "[Bearer id]"},
		{"username: a, password: b", "needs a client certificate, a token"},
		{f.plugin(`"token":"keptRUN"`), "[Bearer kept1]"},
		{f.plugin(`"token":"staleRUN"`), "[Bearer stale2]"},
		{f.plugin(`"token":"briefRUN","expirationTimestamp":"2000-01-01T00:00:00Z"`), "[Bearer brief3]"},
		{f.plugin(strings.ReplaceAll(fmt.Sprintf(`"clientCertificateData":%q,"clientKeyData":%q`, f.ann.CertPEM, f.ann.KeyPEM), "R", `\u0052`)), "certificate ann"},
		{f.plugin(""), "must print an ExecCredential"},
		{"exec: {apiVersion: " + pluginGroup + "/v1, command: ./absent, installHint: get kubelogin}", "get kubelogin"},
		{"exec: {apiVersion: " + pluginGroup + "/v1, command: 'yes'}", "plugin yes failed"},
	} {
		f.want(f.config("", c[0]), c[1])
	}
}

func TestOnlyAVerifiedServerGetsTheToken(t *testing.T) {
	f := newFixture(t, "system:nodes")
	for _, c := range [][2]string{
		{"", "not one of the cluster's servers"},
		{"certificate-authority: ''", "x509"},
		{"certificate-authority: ca.pem, tls-server-name: other.test", "other.test"},
		{"certificate-authority: /dev/null", "contains no PEM certificate"},
		{"insecure-skip-tls-verify: true", "always verifies"},
		{"proxy-url: 'ftp://proxy.test'", "invalid proxy-url"},
	} {
		f.want(f.config(c[0], "token: t"), c[1])
	}
	f.url = strings.Replace(f.url, "https", "http", 1)
	f.want(f.config("", "token: t"), "must begin with https")
}

func TestProxyURL(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()
	f.want(f.config("certificate-authority: ca.pem, proxy-url: '"+proxy.URL+"'", "token: t"), "through the proxy "+proxy.URL)
}

func TestFiles(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	f.want(f.write("a:b", string(f.ann.Kubeconfig(f.url, `odd: "name"`))), "certificate ann")
	f.want(f.dir+"/absent::"+f.write("first", "users: [{name: u, user: {token: first}}]")+":"+f.config("", "token: second"), "[Bearer first]")
	f.want(f.dir+"/absent", "--kubeconfig or KUBECONFIG")
	c, err := Load(f.write("several", `
current-context: now
contexts: [{name: then, context: {cluster: foreign}}, {name: now, context: {cluster: one, user: u, namespace: shop}}]
users: [{name: u}]
clusters:
- {name: foreign, cluster: {server: "https://foreign.test", certificate-authority-data: Yg==}}
- {name: two, cluster: {server: "https://two.test", certificate-authority-data: YQ==}}
- {name: one, cluster: {server: "https://one.test", certificate-authority-data: YQ==}}
- {name: again, cluster: {server: "https://two.test", certificate-authority-data: YQ==}}
`))
	testkit.Must(t, err)
	if !slices.Equal(c.servers, []string{"https://one.test", "https://two.test"}) || c.Namespace != "shop" {
		t.Errorf("got %v and the namespace %s", c.servers, c.Namespace)
	}
}

func TestEncodingsAndBrokenFiles(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	text := string(f.ann.Kubeconfig(f.url, "ann"))
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	testkit.Must(t, err)
	for content, want := range map[string]string{
		wide:                          "certificate ann",
		"\ufeff" + text:               "certificate ann",
		text + "\nnewer: field\n":     "certificate ann",
		"":                            "has no current context",
		"# nothing yet\n":             "has no current context",
		"current-context: gone":       `has no context "gone"`,
		"a: b\n c: d":                 "line 2",
		"{apiVersion: v1, kind: Pod}": "fix the file",
	} {
		f.want(f.write("config", content), want)
	}
}

func TestErrorsQuoteNoCredentials(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	for users, want := range map[string]string{
		"[{name: ann, user: {token: hunter2}}, {name: ann, user: {}}]": `duplicate name "ann"`,
		"[{name: ann, user: {token: {{hunter2}}}}]":                    "is not valid",
		"[{name: ann, user: {token: *hunter2}}]":                       "is not valid",
		"[{name: ann, user: {token: !!int hunter2}}]":                  "is not valid",
	} {
		_, err := Load(f.write("config", "users: "+users))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", users, err)
		}
	}
}

func TestASecretInPlaceOfItsFileIsNotQuoted(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	for user, want := range map[string]string{
		"client-certificate: ann.pem, client-key: hunter2": "client-key-data",
		"client-certificate: hunter2, client-key: ann.pem": "client-certificate-data",
		"tokenFile: hunter2": "tokenFile",
	} {
		_, err := Connect(t.Context(), f.config("", user), "test")
		if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", user, err)
		}
	}
}

func TestAPluginGetsTheExtensionOfItsCluster(t *testing.T) {
	f := newFixture(t, pki.ServersGroup)
	extension := "extensions: [{name: " + pluginGroup + "/exec, extension: {audience: holt}}]"
	c, err := Load(f.config(extension, f.plugin("")))
	testkit.Must(t, err)
	input, err := pluginInput(c.user.Exec, c.cluster, false)
	if err != nil || !strings.Contains(string(input), `"config":{"audience":"holt"}`) {
		t.Errorf("got %s, %v", input, err)
	}
}

func TestWithCurrentContext(t *testing.T) {
	const original = `
current-context: one
contexts: [{name: one, context: {cluster: one, user: u}}, {name: two, context: {cluster: two, user: u}}]
users: [{name: u}]
clusters: [{name: one, cluster: {server: "https://one.test"}}, {name: two, cluster: {server: "https://two.test"}}]
`
	for name, server := range map[string]string{"two": "https://two.test", "new": "https://one.test"} {
		content, err := WithCurrentContext([]byte(original), name)
		testkit.Must(t, err)
		c, err := Load(fixture{t: t, dir: t.TempDir()}.write("config", string(content)))
		testkit.Must(t, err)
		if c.Name != name || c.servers[0] != server {
			t.Errorf("got the context %s of %s, want %s of %s", c.Name, c.servers[0], name, server)
		}
	}
}
