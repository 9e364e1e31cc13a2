package image

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"github.com/holt-project/holt/internal/yamlfile"
)

// anyRegistry is the key of the settings for registries that have no entry of their own.
const anyRegistry = "*"

// registries is a parsed registries.yaml, in the format of k3s. The file is read at the start of each pull, so a change
// needs no restart and does not affect pulls in progress.
type registries struct {
	// Mirrors is keyed by the registry in an image reference (host[:port] or docker.io), or by "*".
	Mirrors map[string]mirror `json:"mirrors"`
	// Configs is keyed by the host that receives the request, so a mirror has its own entry.
	Configs map[string]hostConfig `json:"configs"`
	// Auths is containerd's deprecated form of credentials, which k3s accepts. Holt ignores it with a warning.
	Auths map[string]any `json:"auths"`

	warnings []string
}

// mirror lists the places to try for a registry's images before the registry itself.
type mirror struct {
	Endpoints []string `json:"endpoint"` // URLs, tried in this order
	// Rewrites maps repository patterns to the names to request from the endpoints, where $1 stands for a capture group. If
	// several patterns match, the longest wins.
	Rewrites map[string]string `json:"rewrite"`
}

// hostConfig holds the credentials and TLS settings for one host.
type hostConfig struct {
	Auth *struct {
		Username      string `json:"username"`
		Password      string `json:"password"`
		Auth          string `json:"auth"` // base64 of username:password
		IdentityToken string `json:"identity_token"`
	} `json:"auth"`
	TLS *struct {
		CAFile             string `json:"ca_file"`
		CertFile           string `json:"cert_file"`
		KeyFile            string `json:"key_file"`
		InsecureSkipVerify bool   `json:"insecure_skip_verify"`
	} `json:"tls"`

	tls *tls.Config // built from TLS by readFiles
}

// CheckRegistries validates a registries.yaml and the files that it refers to. The warnings describe entries that have no
// effect. A missing registries.yaml is not an error.
func CheckRegistries(path string) (warnings []string, err error) {
	r, err := readRegistries(path)
	if err != nil {
		return nil, err
	}
	slices.Sort(r.warnings)
	return r.warnings, nil
}

// readRegistries reads the file. If path is empty or does not exist, there are no mirrors and no credentials.
func readRegistries(path string) (*registries, error) {
	if path == "" {
		return &registries{}, nil
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &registries{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("registries: %w", err)
	}
	r, err := parseRegistries(data)
	if err == nil {
		err = r.readFiles()
	}
	if err != nil {
		return nil, fmt.Errorf("registries %s: %w", path, err)
	}
	return r, nil
}

// parseRegistries rejects unknown keys, because a typo would silently send a pull to the wrong place.
func parseRegistries(data []byte) (*registries, error) {
	r := &registries{}
	if err := yamlfile.Unmarshal(data, r); err != nil {
		return nil, err
	}
	for host, m := range r.Mirrors {
		if err := checkMirror(host, m); err != nil {
			return nil, fmt.Errorf("mirrors: %q: %w", host, err)
		}
		if len(m.Endpoints) == 0 {
			r.warn("mirrors: %q has no endpoint, so its images come from the registry itself; Holt has no embedded mirror", host)
		}
	}
	r.Mirrors = byHost(r.Mirrors, hubName, func(key, winner string, _ *mirror, _ mirror) {
		r.warn("mirrors: %q is not used, because %q refers to the same registry", key, winner)
	})
	for host, c := range r.Configs {
		if err := r.checkHostConfig(host, c); err != nil {
			return nil, fmt.Errorf("configs: %q: %w", host, err)
		}
	}
	r.Configs = byHost(r.Configs, hubAlias, func(key, winner string, kept *hostConfig, c hostConfig) {
		authConflicts := c.Auth != nil && kept.Auth != nil && *c.Auth != *kept.Auth
		tlsConflicts := c.TLS != nil && kept.TLS != nil && *c.TLS != *kept.TLS
		if authConflicts || tlsConflicts {
			r.warn("configs: %q is overridden by %q, which refers to the same host", key, winner)
		}
		kept.Auth = cmp.Or(kept.Auth, c.Auth)
		kept.TLS = cmp.Or(kept.TLS, c.TLS)
	})
	for host := range r.Auths {
		r.warn("auths: %q is not used; move it to configs.HOST.auth", host)
	}
	return r, nil
}

func (r *registries) warn(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// hostKey maps all spellings of a host to one key. A key in configs may be a URL, as in the k3s documentation. A URL that
// does not parse is treated as a host.
func hostKey(host string) string {
	if u, err := url.Parse(host); err == nil && strings.Contains(host, "://") && u.User == nil {
		host = u.Host
	}
	host = strings.ToLower(host)
	if host == hubServed || host == hubAlias {
		return hubName
	}
	return host
}

// byHost indexes the entries by hostKey. If a host has several spellings, the preferred one wins, followed by the canonical
// one. onDuplicate is called for each entry that loses.
func byHost[T any](entries map[string]T, preferred string, onDuplicate func(key, winner string, kept *T, entry T)) map[string]T {
	rank := func(key string) int { return slices.Index([]string{hostKey(key), preferred}, key) }
	bestFirst := func(a, b string) int { return cmp.Or(rank(b)-rank(a), cmp.Compare(a, b)) }

	out := map[string]T{}
	winners := map[string]string{}
	for _, key := range slices.SortedFunc(maps.Keys(entries), bestFirst) {
		host := hostKey(key)
		kept, found := out[host]
		if found {
			onDuplicate(key, winners[host], &kept, entries[key])
		} else {
			kept = entries[key]
			winners[host] = key
		}
		out[host] = kept
	}
	return out
}

func checkMirror(host string, m mirror) error {
	if err := checkHost(host); err != nil {
		return err
	}
	for _, e := range m.Endpoints {
		if _, err := parseEndpoint(e); err != nil {
			return fmt.Errorf("endpoint %q: %w", e, err)
		}
	}
	for pattern := range m.Rewrites {
		if _, err := regexp.Compile(pattern); err != nil {
			return fmt.Errorf("rewrite: %w", err)
		}
	}
	return nil
}

func (r *registries) checkHostConfig(host string, c hostConfig) error {
	if err := checkHost(hostKey(host)); err != nil {
		return err
	}
	if a := c.Auth; a != nil && a.Username != "" {
		switch {
		case a.Password == "" && a.Auth == "" && a.IdentityToken == "":
			r.warn("configs: %q has a username but no password; if the password starts with #, put it in quotes", host)
		case a.Password != "" && a.Auth != "":
			r.warn("configs: %q sets both the \"password\" and \"auth\" keys, so auth is not used", host)
		}
	}
	if host != anyRegistry && strings.Contains(host, anyRegistry) {
		r.warn("configs: %q matches no host; the only supported wildcard is * by itself", host)
	}
	if t := c.TLS; t != nil && (t.CertFile == "") != (t.KeyFile == "") {
		return errors.New("tls: cert_file and key_file must be set together")
	}
	if _, err := c.credentials(); err != nil {
		return fmt.Errorf("auth: %w", err)
	}
	return nil
}

func checkHost(host string) error {
	if host == anyRegistry {
		return nil
	}
	if _, err := name.NewRegistry(host); err != nil || host == "" || strings.Contains(host, "/") {
		return errors.New("it must be a host, HOST:PORT or *, without a scheme or a path")
	}
	return nil
}

// readFiles loads the certificates up front, so that the error for a missing file can show the key that refers to it.
func (r *registries) readFiles() error {
	for host, c := range r.Configs {
		if c.TLS == nil {
			continue
		}
		c.tls = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: c.TLS.InsecureSkipVerify}
		if c.TLS.CAFile != "" {
			pem, err := os.ReadFile(c.TLS.CAFile)
			if err != nil {
				return fmt.Errorf("configs: %q: tls: ca_file: %w", host, err)
			}
			// If the machine's roots cannot be loaded, only ca_file is trusted.
			if c.tls.RootCAs, err = x509.SystemCertPool(); err != nil { // containerd adds to the machine's roots too
				c.tls.RootCAs = x509.NewCertPool()
			}
			if !c.tls.RootCAs.AppendCertsFromPEM(pem) {
				return fmt.Errorf("configs: %q: tls: ca_file: %s contains no PEM certificate", host, c.TLS.CAFile)
			}
		}
		if c.TLS.CertFile != "" {
			clientCert, err := tls.LoadX509KeyPair(c.TLS.CertFile, c.TLS.KeyFile)
			if err != nil {
				return fmt.Errorf("configs: %q: tls: cert_file, key_file: %w", host, err)
			}
			c.tls.Certificates = []tls.Certificate{clientCert}
		}
		r.Configs[host] = c
	}
	return nil
}

// config returns a host's settings, or the "*" entry if the host has none.
func (r *registries) config(host string) hostConfig {
	if c, ok := r.Configs[hostKey(host)]; ok {
		return c
	}
	return r.Configs[anyRegistry]
}

func (c hostConfig) credentials() (Auth, error) {
	if c.Auth == nil {
		return Auth{}, nil
	}
	out := Auth{AuthConfig: authn.AuthConfig{Username: c.Auth.Username, Password: c.Auth.Password, IdentityToken: c.Auth.IdentityToken}}
	if c.Auth.Auth == "" {
		return out, nil
	}
	errFormat := errors.New("\"auth\" must be the base64 encoding of USERNAME:PASSWORD") // says more than the decoder's error
	plain, err := base64.StdEncoding.DecodeString(c.Auth.Auth)
	if err != nil {
		return Auth{}, errFormat
	}
	user, password, ok := strings.Cut(string(plain), ":")
	if !ok {
		return Auth{}, errFormat
	}
	if out.Username == "" || out.Password == "" { // containerd prefers the username
		out.Username = user
		out.Password = password
	}
	return out, nil
}

// endpoint is a place to pull from.
type endpoint struct {
	url *url.URL // its path is what comes before /REPOSITORY/manifests/...: usually /v2
	// repository is the image's name there.
	repository string
	auth       Auth
	mirror     bool
}

// parseEndpoint parses a mirror's URL like k3s does. The scheme defaults to https, except that a loopback address defaults
// to http unless its port is 443. The path defaults to /v2.
func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		scheme := "https://"
		host, _, _ := strings.Cut(text, "/")
		_, port, _ := net.SplitHostPort(host) // empty if host has no port
		if isLoopback(host) && port != "443" {
			scheme = "http://"
		}
		text = scheme + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return nil, err
	}
	if u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("it must begin with https:// or http://")
	}
	if u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New(`it must be a URL with a host and an optional path; put credentials in the "configs" section`)
	}
	if _, err := name.NewRegistry(u.Host); err != nil {
		return nil, err
	}
	if u.Host == hubName {
		u.Host = hubServed
	}
	u.Path = strings.TrimRight(u.Path, "/")
	if u.Path == "" {
		u.Path = "/v2"
	}
	return u, nil
}

// endpoints returns the places to pull an image from, in order: its mirrors, then its registry. The pod's credentials are
// meant for the registry in the image's name, so mirrors never get them. holt.local uses only the endpoints of its own
// entries, and counts as a real host only if configs lists it.
func (r *registries) endpoints(ref name.Reference, auth Auth) ([]endpoint, error) {
	repo := ref.Context()
	host := repo.RegistryStr()
	m, ok := r.Mirrors[hostKey(host)]
	_, configured := r.Configs[hostKey(host)]
	isHost := configured || !isClusterImage(ref)
	if !ok && isHost {
		m = r.Mirrors[anyRegistry]
	}
	var out []endpoint
	hasUpstream := false
	for _, text := range m.Endpoints {
		u, err := parseEndpoint(text)
		if err != nil {
			return nil, err
		}
		e := endpoint{url: u, repository: m.rewrite(repo.RepositoryStr()), mirror: hostKey(u.Host) != hostKey(host)}
		if below, ok := strings.CutPrefix(u.Path, "/v2/"); ok { // the token service needs it as part of the name
			u.Path = "/v2"
			e.repository = below + "/" + e.repository
		}
		if e.auth, err = r.authFor(u.Host, !e.mirror, auth); err != nil {
			return nil, err
		}
		if !e.mirror && e.repository == repo.RepositoryStr() {
			hasUpstream = true
		}
		out = append(out, e)
	}
	if hasUpstream || !isHost {
		return out, nil
	}
	last := endpoint{url: &url.URL{Scheme: "https", Host: host, Path: "/v2"}, repository: repo.RepositoryStr()}
	if isLoopback(host) {
		last.url.Scheme = "" // allow both HTTP and HTTPS
	}
	var err error
	if last.auth, err = r.authFor(host, true, auth); err != nil {
		return nil, err
	}
	return append(out, last), nil
}

func (r *registries) authFor(host string, isUpstream bool, podAuth Auth) (Auth, error) {
	if isUpstream && podAuth.AuthConfig != (authn.AuthConfig{}) {
		return podAuth, nil
	}
	return r.config(host).credentials()
}

func (m mirror) rewrite(repository string) string {
	patterns := make([]string, 0, len(m.Rewrites))
	for p := range m.Rewrites {
		patterns = append(patterns, p)
	}
	slices.SortFunc(patterns, func(a, b string) int {
		if len(a) != len(b) {
			return len(b) - len(a)
		}
		return strings.Compare(a, b)
	})
	for _, p := range patterns {
		// checkMirror has already rejected patterns that do not compile.
		if exp, err := regexp.Compile(p); err == nil && exp.MatchString(repository) {
			return exp.ReplaceAllString(repository, m.Rewrites[p])
		}
	}
	return repository
}
