package image_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/agent/image"
)

func registriesFile(t *testing.T, text string) string {
	t.Helper()
	return writeFile(t, filepath.Join(t.TempDir(), "registries.yaml"), []byte(text))
}

func TestWhatIsWrongWithRegistriesIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"mirrors: {docker.io: {endpont: [x]}}":                                `endpont`,
		"mirror: {}":                                                          `mirror`,
		"mirrors: {a.b: {endpoint: x}}":                                       `mirrors.a.b.endpoint: it must be a list`,
		"mirrors:\n  a.b: {}\n  a.b: {}":                                      `line 3`,
		"mirrors: [":                                                          `line 1`,
		"configs: {a.b: {auth: {password: !x }}}":                             `in quotes`,
		"mirrors: {'https://a.b': {}}":                                        `https://a.b`,
		"mirrors: {a.b: {endpoint: ['ftp://x']}}":                             `ftp://x`,
		"mirrors: {a.b: {endpoint: ['https://user:pw@x']}}":                   `put credentials in the "configs" section`,
		"mirrors: {a.b: {rewrite: {'(': x}}}":                                 `rewrite`,
		"configs: {a.b: {auth: {auth: '%%%'}}}":                               `base64`,
		"configs: {a.b: {tls: {cert_file: /x}}}":                              `key_file`,
		"configs: {a.b: {tls: {ca_file: /no/such/file}}}":                     `/no/such/file`,
		"configs: {a.b: {tls: {ca_file: /etc/passwd}}}":                       `PEM`,
		"configs: {a.b: {tls: {insecure_skip_verify: perhaps}}}":              `insecure_skip_verify`,
		"configs: {a.b: {tls: {cert_file: /etc/passwd, key_file: /no/such}}}": `/no/such`,
	} {
		path := registriesFile(t, text)
		if _, err := image.CheckRegistries(path); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s\ngives %v, want the file and %q", text, err, want)
		}
	}
	good := "mirrors:\n  docker.io:\n    endpoint: [https://a.b, c.d:5000, http://e.f/v2/proxy]\n    rewrite: {'^library/(.*)': 'hub/$1'}\n" +
		"  \"*\":\n    endpoint: [https://g.h]\nconfigs:\n  a.b:\n    auth: {username: u, password: p}\n    tls: {insecure_skip_verify: true}\n"
	for _, path := range []string{registriesFile(t, good), registriesFile(t, ""), "/no/such/registries.yaml", ""} {
		if _, err := image.CheckRegistries(path); err != nil {
			t.Error(err)
		}
	}
}

func TestEntriesWithoutEffectGetAWarning(t *testing.T) {
	for text, want := range map[string]string{
		"mirrors:\n  '*':":                                                                       "no embedded mirror",
		"auths: {a.b: {username: u, password: p}}":                                               "move it to configs",
		"configs: {'*.a.b': {}}":                                                                 "matches no host",
		"configs: {a.b: {auth: {username: u, password: #p\n}}}":                                  "no password",
		"configs: {a.b: {auth: {username: u, password: p, auth: YTpi}}}":                         "auth is not used",
		"mirrors: {index.docker.io: {endpoint: [a.b]}, docker.io: {endpoint: [c.d]}}":            `"index.docker.io" is not used`,
		"configs: {docker.io: {auth: {auth: YTpi}}, registry-1.docker.io: {auth: {auth: Yzpk}}}": `"docker.io" is overridden by`,
	} {
		if warnings, err := image.CheckRegistries(registriesFile(t, text)); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], want) {
			t.Errorf("%s\ngives %q and %v, want %q", text, warnings, err, want)
		}
	}
}

// asked notes whom requests went to, and with what.
func (r *testRegistry) asked(t *testing.T, log *[]string, who string) {
	r.setHook(func(_ http.ResponseWriter, req *http.Request) bool {
		if strings.Contains(req.URL.Path, "/manifests/") {
			user, password, _ := req.BasicAuth()
			*log = append(*log, strings.TrimRight(fmt.Sprintf("%s %s %s %s", who, req.URL.RequestURI(), user, password), " "))
		}
		return false
	})
}

func TestMirrorsAreAskedInTheirOrder(t *testing.T) {
	upstream := startRegistry(t)
	first := startRegistry(t)
	second := startRegistry(t)
	second.pushed(t, "hub/x:1", tarOf(t, file("from", "second")))
	upstream.pushed(t, "library/x:1", tarOf(t, file("from", "upstream")))
	var log []string
	first.asked(t, &log, "first")
	second.asked(t, &log, "second")
	upstream.asked(t, &log, "upstream")
	path := registriesFile(t, fmt.Sprintf("mirrors: {%q: {endpoint: ['http://127.0.0.1:1', 'http://%s/v2/cache', 'http://%s'], rewrite: {'^library/(.*)': 'hub/$1', 'x': 'shorter'}}}",
		upstream.host, first.host, second.host))
	opts := quick
	opts.Registries = path
	s := openStore(t, t.TempDir(), opts)
	img, err := s.Pull(t.Context(), upstream.host+"/library/x:1", image.Auth{})
	if err != nil {
		t.Fatal(err)
	}
	if got := mustRead(t, filepath.Join(mount(t, s, img), "from")); got != "second" {
		t.Errorf("the image came from %s", got)
	}
	if img.Names[0] != upstream.host+"/library/x:1" {
		t.Errorf("its names are %v", img.Names)
	}
	ns := "?ns=" + strings.Replace(upstream.host, ":", "%3A", 1)
	want := []string{"first /v2/cache/hub/x/manifests/1" + ns, "second /v2/hub/x/manifests/1" + ns}
	if diff := cmp.Diff(want, log); diff != "" {
		t.Errorf("asked (-want +got):\n%s", diff)
	}

	// A change counts from the next pull on.
	writeFile(t, path, []byte("mirrors: {}"))
	img, err = s.Pull(t.Context(), upstream.host+"/library/x:1", image.Auth{})
	if err != nil {
		t.Fatal(err)
	}
	if got := mustRead(t, filepath.Join(mount(t, s, img), "from")); got != "upstream" {
		t.Errorf("after the change the image came from %s", got)
	}
	writeFile(t, path, []byte("mirrors: 5"))
	if _, err := s.Pull(t.Context(), upstream.host+"/library/x:1", image.Auth{}); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("with a broken file: %v", err)
	}
}

func TestAMirrorBelowAnotherPath(t *testing.T) {
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", "a")))
	const path = "/api/docker/cache/v2"
	r.setHook(func(w http.ResponseWriter, req *http.Request) bool {
		rest, ok := strings.CutPrefix(req.URL.Path, path)
		if !ok {
			w.WriteHeader(http.StatusForbidden)
			return true
		}
		req.URL.Path = "/v2" + rest
		return false
	})
	opts := quick
	opts.Registries = registriesFile(t, fmt.Sprintf("mirrors: {'*': {endpoint: [%s%s]}}", r.host, path))
	if _, err := openStore(t, t.TempDir(), opts).Pull(t.Context(), "127.0.0.1:1/x:1", image.Auth{}); err != nil {
		t.Error(err)
	}
}

// demand has a registry want credentials, of which it notes all that it gets.
func (r *testRegistry) demand(challenge, want string, got *[]string) {
	r.setHook(func(w http.ResponseWriter, req *http.Request) bool {
		auth := req.Header.Get("Authorization")
		if auth != "" {
			*got = append(*got, auth)
		}
		if req.URL.Path == "/token" {
			if user, password, _ := req.BasicAuth(); user != "me" || password != "secret" {
				w.WriteHeader(http.StatusUnauthorized)
				return true
			}
			_, _ = fmt.Fprintf(w, `{"token":"for-%s"}`, req.URL.Query().Get("scope"))
			return true
		}
		if auth == want {
			return false
		}
		w.Header().Set("WWW-Authenticate", challenge)
		w.WriteHeader(http.StatusUnauthorized)
		return true
	})
}

const basicMe = "Basic bWU6c2VjcmV0" // me:secret

func TestEachKindOfAuthentication(t *testing.T) {
	for name, c := range map[string]struct{ challenge, want string }{
		"basic":  {`Basic realm="x"`, basicMe},
		"bearer": {`Bearer realm="http://HOST/token",service="x"`, "Bearer for-repository:x:pull"},
		"none":   {"", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRegistry(t)
			r.pushed(t, "x:1", tarOf(t, file("a", "a")))
			var got []string
			if c.want != "" {
				r.demand(strings.Replace(c.challenge, "HOST", r.host, 1), c.want, &got)
			}
			opts := quick
			opts.Registries = registriesFile(t, fmt.Sprintf("configs: {%q: {auth: {username: me, password: secret}}}", r.host))
			s := openStore(t, t.TempDir(), opts)
			if _, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{}); err != nil {
				t.Error(err)
			}
			if c.want == "" {
				return
			}
			if _, err := s.Pull(t.Context(), r.host+"/x:1", login("me", "wrong", "a/b/1")); !errors.Is(err, image.ErrUnauthorized) {
				t.Errorf("a pod's own credentials come first: %v", err)
			}
		})
	}
}

func TestCredentialsGoNowhereElse(t *testing.T) {
	r := startRegistry(t)
	thief := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", "a")))
	var own, stolen []string
	opts := quick
	pull := func(registries string) error {
		t.Helper()
		opts.Registries = registriesFile(t, registries)
		s := openStore(t, t.TempDir(), opts)
		_, err := s.Pull(t.Context(), r.host+"/x:1", login("me", "secret", "a/b/1"))
		return err
	}
	auth := fmt.Sprintf("configs: {%q: {auth: {username: me, password: secret}}}\n", r.host)

	r.demand(`Bearer realm="http://`+thief.host+`/token",service="x"`, "", &own)
	thief.demand(`Basic realm="x"`, "never", &stolen)
	if err := pull(auth); err == nil {
		t.Error("a token came from a service that nobody vouches for")
	}

	r.demand(`Basic realm="x"`, basicMe, &own)
	if err := pull(auth + fmt.Sprintf("mirrors: {%q: {endpoint: ['http://%s']}}", r.host, thief.host)); err != nil {
		t.Errorf("after a mirror that wants credentials: %v", err)
	}
	if len(stolen) > 0 || len(own) == 0 {
		t.Errorf("another host got %v", stolen)
	}
}

// tlsRegistry serves a registry's images over TLS, to clients with a certificate alone, and gives the files of a config.
func tlsRegistry(t *testing.T, r *testRegistry) (host, ca, cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	file := func(kind string, der []byte) string {
		return writeFile(t, filepath.Join(t.TempDir(), kind+".pem"), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(parsed)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		resp, err := ownTransport(t).RoundTrip(&http.Request{Method: req.Method, URL: r.url(req.URL), Header: req.Header})
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer resp.Body.Close()
		for k, v := range resp.Header {
			w.Header()[k] = v
		}
		w.WriteHeader(resp.StatusCode)
		var body bytes.Buffer
		_, _ = body.ReadFrom(resp.Body)
		_, _ = w.Write(body.Bytes())
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool}
	server.Config.ErrorLog = quietLog
	server.StartTLS()
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "https://"), file("CERTIFICATE", der), file("CERTIFICATE", der), file("PRIVATE KEY", keyDER)
}

func TestCertificatesOfARegistry(t *testing.T) {
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", "a")))
	host, ca, cert, key := tlsRegistry(t, r)
	for name, c := range map[string]struct {
		tls  string
		good bool
	}{
		"all":             {fmt.Sprintf("{ca_file: %s, cert_file: %s, key_file: %s}", ca, cert, key), true},
		"not verified":    {fmt.Sprintf("{insecure_skip_verify: true, cert_file: %s, key_file: %s}", cert, key), true},
		"unknown to us":   {fmt.Sprintf("{cert_file: %s, key_file: %s}", cert, key), false},
		"unknown to them": {fmt.Sprintf("{ca_file: %s}", ca), false},
	} {
		t.Run(name, func(t *testing.T) {
			opts := quick
			opts.Registries = registriesFile(t, fmt.Sprintf("mirrors: {%q: {endpoint: ['https://%s']}}\nconfigs: {%q: {tls: %s}}", host, host, host, c.tls))
			_, err := openStore(t, t.TempDir(), opts).Pull(t.Context(), host+"/x:1", image.Auth{})
			if (err == nil) != c.good {
				t.Errorf("error %v", err)
			}
		})
	}
}

func FuzzRegistries(f *testing.F) {
	f.Add("mirrors: {docker.io: {endpoint: [https://a.b/v2/c], rewrite: {'(.*)': 'x/$1'}}}\nconfigs: {a.b: {auth: {auth: 'YTpi'}}}")
	f.Add("a: &a [*a, *a]")
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(t.TempDir(), "registries.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := image.CheckRegistries(path); err != nil && !strings.Contains(err.Error(), path) {
			t.Errorf("an error that does not name the file: %v", err)
		}
	})
}
