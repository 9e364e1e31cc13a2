package server_test

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
	"github.com/holt-project/holt/server/backup"
)

func consoleAddress(c server.Config) string {
	return netip.AddrPortFrom(c.Bind, c.Console.Port).String()
}

// consoleFingerprint is empty while the port is closed.
func consoleFingerprint(c server.Config) string {
	conn, err := tls.Dial("tcp", consoleAddress(c), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return ""
	}
	defer conn.Close()
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw)), " ", ":")
}

// browserAt has the administrator's certificate, which must count for nothing.
func browserAt(t *testing.T, c server.Config) apiCaller {
	eventually(t, func() bool { return consoleFingerprint(c) != "" })
	b := adminOf(t, c)
	b.url = "https://" + consoleAddress(c)
	b.transport.ForceAttemptHTTP2 = true
	b.transport.TLSClientConfig.InsecureSkipVerify = true
	b.transport.TLSClientConfig.VerifyConnection = nil
	return b
}

// twoConsoles starts a leader and a follower.
func twoConsoles(t *testing.T, first server.Config) (server.Config, server.Config) {
	first.Console.Port = 16444
	run(t, first)
	second := joining(t, first, "s2")
	second.Console = first.Console
	second.Authentication = first.Authentication
	run(t, second)
	return first, second
}

func (c apiCaller) link(t *testing.T) gate.Invitation {
	t.Helper()
	return decoded[gate.Invitation](t, c.must(t, "POST", gate.PathLink, ""))
}

func redemption(link, verifier string) string {
	_, code, _ := strings.Cut(link, "/#code=")
	return fmt.Sprintf(`{"code":%q,"verifier":%q}`, code, verifier)
}

// logIn also checks how long the login lasts.
func (c apiCaller) logIn(t *testing.T, link, verifier string, lasts time.Duration) apiCaller {
	t.Helper()
	grant := decoded[gate.Grant](t, c.must(t, "POST", gate.PathRedeem, redemption(link, verifier)))
	if left := time.Until(grant.Expires); left > lasts || left < lasts-10*time.Minute {
		t.Errorf("the login lasts %s, want %s", left, lasts)
	}
	return c.with("Authorization", "Bearer "+grant.Token)
}

func (c apiCaller) getsStatus(t *testing.T, want int, text, method, path, body string) {
	t.Helper()
	if code, answer := c.try(t, method, path, body); code != want || !strings.Contains(answer, text) {
		t.Errorf("%s %s: %d %.300s, want %d %s", method, path, code, answer, want, text)
	}
}

// checkLoginEnds checks that end closes the login's watches, on HTTP/2 and on a WebSocket, and that the token is refused then.
func checkLoginEnds(t *testing.T, login apiCaller, end func()) {
	t.Helper()
	socket := login.with("Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==")
	var ended atomic.Int32
	for want, c := range map[int]apiCaller{200: login, 101: socket} {
		watch := c.open(t, "GET", "/api/v1/namespaces/default/pods?watch=1", "")
		if watch.StatusCode != want {
			t.Fatalf("the watch: %s", watch.Status)
		}
		go func() {
			_, _ = io.Copy(io.Discard, watch.Body)
			ended.Add(1)
		}()
	}
	end()
	eventually(t, func() bool { return ended.Load() == 2 })
	login.getsStatus(t, 401, "log in again", "GET", "/api", "")
	login.getsStatus(t, 401, "log in again", "GET", "/version", "")
}

func TestConsoleLinks(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	first.AuditLog.Path = filepath.Join(t.TempDir(), "audit.log")
	first, second := twoConsoles(t, first)
	admin := adminOf(t, second)
	browsers := []apiCaller{browserAt(t, first), browserAt(t, second)}

	t.Run("a link works once on all servers", func(t *testing.T) {
		link := admin.link(t)
		if !strings.HasPrefix(link.URL, browsers[1].url+"/#code=") || link.Fingerprint != consoleFingerprint(first) {
			t.Errorf("the link is %+v", link)
		}
		var wg sync.WaitGroup
		var codes atomic.Int32
		for i := range 8 {
			wg.Go(func() {
				codes.Add(int32(browsers[i%2].open(t, "POST", gate.PathRedeem, redemption(link.URL, "")).StatusCode))
			})
		}
		wg.Wait()
		if codes.Load() != 200+7*401 {
			t.Errorf("the statuses add up to %d", codes.Load())
		}
	})
	t.Run("a login reaches no keys, and ends at logout", func(t *testing.T) {
		login := browsers[0].logIn(t, admin.link(t).URL, "", 12*time.Hour)
		atFirst := login
		for _, b := range browsers {
			login.url = b.url
			b.getsStatus(t, 401, "", "GET", "/api", "")
			login.must(t, "POST", "/api/v1/namespaces/default/configmaps", `{metadata: {generateName: a}}`)
			login.must(t, "GET", "/holt/v1/overview", "")
			login.refused(t, "GET", systemSecrets+"/holt-cluster", "")
			login.refused(t, "DELETE", systemMaps+"/holt-console-open", "")
			login.refused(t, "POST", systemSecrets, `{metadata: {name: holt-token-a}}`)
			if deleted := login.must(t, "DELETE", systemSecrets+"?dryRun=All", ""); strings.Contains(deleted, "holt-") {
				t.Errorf("the login deletes %.300s", deleted)
			}
			login.getsStatus(t, 403, "", "POST", gate.PathLink, "")
			if list := login.must(t, "GET", "/api/v1/secrets", ""); strings.Contains(list, "holt-") {
				t.Errorf("the login lists %.300s", list)
			}
		}
		admin.showing().with("Authorization", login.header.Get("Authorization")).getsStatus(t, 401, "", "POST", gate.PathLink, "")
		checkLoginEnds(t, login, func() { atFirst.getsStatus(t, 204, "", "POST", gate.PathLogout, "") })
	})
	t.Run("impersonation and service accounts get no link", func(t *testing.T) {
		admin.with("Impersonate-User", "admin").getsStatus(t, 403, "impersonation", "POST", gate.PathLink, "")
		admin.must(t, "POST", "/api/v1/namespaces/default/serviceaccounts", `{metadata: {name: robot}}`)
		token := "Bearer " + tokenFor(t, api(t, second))
		admin.showing().with("Authorization", token).getsStatus(t, 403, "paste", "POST", gate.PathLink, "")
		browsers[0].with("Authorization", token).getsStatus(t, 403, "default:robot", "GET", "/api/v1/pods", "")
	})
	t.Run("a user has its own rights, until it is revoked", func(t *testing.T) {
		admin.must(t, "POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
			`{metadata: {name: devs}, roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: Group, name: devs}]}`)
		id, err := kubeconfig.User{Name: "ann", Groups: []string{"devs"}, Lifetime: time.Hour}.Issue(t.Context(), api(t, first))
		pair, pairErr := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
		allSucceed(t, err, pairErr)
		login := browsers[0].logIn(t, admin.showing(pair).link(t).URL, "", time.Hour)
		login.getsStatus(t, 403, `\"ann\"`, "GET", systemMaps, "")
		checkLoginEnds(t, login, func() { allSucceed(t, credentials.RevokeCertificates(t.Context(), api(t, first), "ann")) })
		eventually(t, func() bool {
			log, _ := os.ReadFile(first.AuditLog.Path)
			return strings.Contains(string(log), `"username":"ann"`) &&
				!strings.Contains(admin.must(t, "GET", systemSecrets+"?fieldSelector=type=holt.dev/login", ""), `"ann"`)
		})
	})
	t.Run("a restore ends the logins in its backup", func(t *testing.T) {
		login := browsers[0].logIn(t, admin.link(t).URL, "", 12*time.Hour)
		backups := backup.NewClient(api(t, first))
		file := filepath.Join(t.TempDir(), "backup")
		checkLoginEnds(t, login, func() {
			_, saveErr := backups.Save(t.Context(), file, false, false)
			_, err := backups.Restore(t.Context(), file, encryption.Ring{})
			allSucceed(t, saveErr, err)
		})
	})
}

func TestConsolePortOfAnExistingCluster(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)()
	c.Console.Port = 16444
	c.Console.Host = "console.test"
	c.Console.TLSSecret = "default/tls"
	run(t, c)
	admin := adminOf(t, c)
	admin.getsStatus(t, 409, "create configmap holt-console-open", "POST", gate.PathLink, "")
	const balancers = "/api/v1/namespaces/default/services"
	admin.must(t, "POST", balancers, `{metadata: {name: a}, spec: {type: LoadBalancer, ports: [{port: 16444}]}}`)
	if s := admin.await(t, balancers+"/a", `"conditions"`); strings.Contains(s, "Holt itself") {
		t.Errorf("a closed port is reserved: %s", s)
	}

	busy, err := net.Listen("tcp", consoleAddress(c))
	allSucceed(t, err)
	admin.must(t, "POST", systemMaps, `{metadata: {name: holt-console-open}}`)
	admin.getsStatus(t, 503, "address already in use", "POST", gate.PathLink, "")
	admin.await(t, balancers+"/a", "Holt itself")
	allSucceed(t, busy.Close())
	before := admin.link(t)

	authority, err := pki.NewAuthority(time.Now())
	allSucceed(t, err)
	pair, err := authority.Issue(pki.Subject{DNS: []string{"console.test"}}, time.Now())
	allSucceed(t, err)
	admin.must(t, "POST", "/api/v1/namespaces/default/secrets",
		fmt.Sprintf(`{metadata: {name: tls}, stringData: {tls.crt: %q, tls.key: %q}}`, pair.CertPEM, pair.KeyPEM))
	if after := admin.link(t); !strings.Contains(before.Warning, "default/tls does not exist") || after.Warning != "" ||
		after.Fingerprint != consoleFingerprint(c) || !strings.HasPrefix(after.URL, "https://console.test:16444/") {
		t.Errorf("before the Secret %+v, after it %+v", before, after)
	}
	admin.must(t, "DELETE", systemMaps+"/holt-console-open", "")
	eventually(t, func() bool { return consoleFingerprint(c) == "" })
}

func TestConsoleLoginByOIDC(t *testing.T) {
	t.Parallel()
	for client, secret := range map[string]string{"holt": "", "confidential": oidctest.Secret + "\n"} {
		t.Run(client, func(t *testing.T) {
			issuer := oidctest.Start(t)
			c := config(t, "s1")
			dir := t.TempDir()
			allSucceed(t, os.WriteFile(dir+"/ca", []byte(issuer.AuthorityPEM), 0o600), os.WriteFile(dir+"/secret", []byte(secret), 0o600))
			c.Authentication = oidc.Options{IssuerURL: issuer.URL, ClientID: client, CAFile: dir + "/ca", UsernamePrefix: "-", SigningAlgorithms: []string{"ES256"}}
			c.Console.Port = 16444
			if secret != "" {
				c.Console.OIDC = oidc.Client{ID: client, SecretFile: dir + "/secret"}
			}
			run(t, c)
			browser := browserAt(t, c)
			checkCodeFlow(t, issuer, browser)
			ann := adminOf(t, c).showing().with("Authorization", "Bearer "+issuer.Token(t, map[string]any{"aud": client}))
			browser.logIn(t, ann.link(t).URL, "", time.Hour).must(t, "GET", "/api", "")
			allSucceed(t, credentials.RevokeCertificates(t.Context(), api(t, c), "ann"))
			ann.getsStatus(t, 403, "revoked", "POST", gate.PathLink, "")
		})
	}
}

func checkCodeFlow(t *testing.T, issuer *oidctest.Issuer, browser apiCaller) {
	follow := func(url, want string) string {
		t.Helper()
		next := apiCaller{url, browser.transport, nil}.open(t, http.MethodGet, "", "").Header.Get("Location")
		if !strings.Contains(next, want) {
			t.Fatalf("%s leads to %q, want %s", url, next, want)
		}
		return next
	}
	begin := browser.url + gate.PathOIDC + "?challenge="
	visitIssuer := func() string {
		return follow(follow(begin+oauth2.S256ChallengeFromVerifier("tab"), "scope=openid+email&"), browser.url)
	}
	browser.getsStatus(t, 200, `"oidc":true`, "GET", gate.PathOptions, "")
	follow(begin, "/#error=the%20challenge")
	callback := visitIssuer()
	follow(callback+"AAAA", "was%20not%20started%20from%20this%20console")
	follow(callback+"&error=access_denied", "access_denied")
	link := follow(callback, "/#code=")
	follow(callback, "invalid_grant")
	for _, verifier := range []string{"", "another tab"} {
		browser.getsStatus(t, 401, "another tab", "POST", gate.PathRedeem, redemption(link, verifier))
	}
	browser.logIn(t, link, "tab", time.Hour).getsStatus(t, 403, `\"ann\"`, "GET", "/api/v1/pods", "")
	for _, claim := range []string{"nonce", "aud", "iss"} {
		issuer.Claims.Store(&map[string]any{claim: "other"})
		follow(visitIssuer(), "/#error=")
	}
}

func TestBadConsoleFlagsAreRefused(t *testing.T) {
	c := config(t, "s1")
	c.Console.Host = "https://a.test"
	c.Console.TLSSecret = "kube-system/holt-cluster"
	c.Console.OIDC.SecretFile = t.TempDir()
	err := fmt.Sprint(server.Run(t.Context(), c))
	for _, flag := range []string{"--console-host", "--console-tls-secret", "--console-oidc-client-secret-file"} {
		if !strings.Contains(err, flag) {
			t.Errorf("%s is not named in: %s", flag, err)
		}
	}
}
