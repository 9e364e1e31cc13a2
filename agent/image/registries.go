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

// anyRegistry is the key of what holds for registries without an entry of their own.
const anyRegistry = "*"

// registries is what a registries.yaml says, in k3s' form. It is read for each pull, so a change needs no restart; a
// pull holds on to what it began with.
type registries struct {
	// Mirrors are by the registry that a reference names (host[:port], docker.io) or "*".
	Mirrors map[string]mirror `json:"mirrors"`
	// Configs are by the host that is asked: a mirror has its own entry.
	Configs map[string]hostConfig `json:"configs"`
	// Auths is containerd's deprecated form of credentials, which k3s accepts. It only gives a warning.
	Auths map[string]any `json:"auths"`

	warnings []string
}

// mirror says where to look for a registry's images before asking itself.
type mirror struct {
	Endpoints []string `json:"endpoint"` // URLs, tried in this order
	// Rewrites are patterns of repositories and what to ask the endpoints for instead, with $1 for a group. Of several
	// that match the longest counts.
	Rewrites map[string]string `json:"rewrite"`
}

// hostConfig is what one host needs.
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

	tls *tls.Config // of TLS, once it is read
}

// CheckRegistries tells what is wrong with a registries.yaml and the files that it names. The warnings name entries that
// have no effect. A file that does not exist is fine.
func CheckRegistries(path string) (warnings []string, err error) {
	r, err := readRegistries(path)
	if err != nil {
		return nil, err
	}
	slices.Sort(r.warnings)
	return r.warnings, nil
}

// readRegistries reads the file; without one, or without a path, there are no mirrors and no credentials.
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

// parseRegistries refuses what it does not know: a misspelt key would silently send a pull to the wrong place.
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
		r.warn("mirrors: %q is not used, because %q names the same registry", key, winner)
	})
	for host, c := range r.Configs {
		if err := r.checkHostConfig(host, c); err != nil {
			return nil, fmt.Errorf("configs: %q: %w", host, err)
		}
	}
	r.Configs = byHost(r.Configs, hubAlias, func(key, winner string, kept *hostConfig, c hostConfig) {
		if c.Auth != nil && kept.Auth != nil && *c.Auth != *kept.Auth || c.TLS != nil && kept.TLS != nil && *c.TLS != *kept.TLS {
			r.warn("configs: %q gives way to %q, which names the same host", key, winner)
		}
		kept.Auth = cmp.Or(kept.Auth, c.Auth)
		kept.TLS = cmp.Or(kept.TLS, c.TLS)
	})
	for host := range r.Auths {
		r.warn("auths: %q is not used; move it to configs, below the key auth", host)
	}
	return r, nil
}

func (r *registries) warn(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// hostKey gives all spellings of a host one key. A key of configs may be a URL, as in k3s' manual.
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

// byHost indexes the entries by hostKey. Of several spellings the preferred one wins, then the plain one. The function
// repeated gets each further entry.
func byHost[T any](entries map[string]T, preferred string, repeated func(key, winner string, kept *T, entry T)) map[string]T {
	rank := func(key string) int { return slices.Index([]string{hostKey(key), preferred}, key) }
	out := map[string]T{}
	winners := map[string]string{}
	for _, key := range slices.SortedFunc(maps.Keys(entries), func(a, b string) int { return cmp.Or(rank(b)-rank(a), cmp.Compare(a, b)) }) {
		host := hostKey(key)
		kept, found := out[host]
		if found {
			repeated(key, winners[host], &kept, entries[key])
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
	if a := c.Auth; a != nil && a.Username != "" && a.Password == "" && a.Auth == "" && a.IdentityToken == "" {
		r.warn("configs: %q has a username and no password; put a password that begins with # in quotes", host)
	} else if a != nil && a.Username != "" && a.Password != "" && a.Auth != "" {
		r.warn("configs: %q has both a password and auth; auth is not used", host)
	}
	if host != anyRegistry && strings.Contains(host, anyRegistry) {
		r.warn("configs: %q matches no host; only * alone is a wildcard", host)
	}
	if t := c.TLS; t != nil && (t.CertFile == "") != (t.KeyFile == "") {
		return errors.New("tls: cert_file and key_file need each other")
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

// readFiles reads the certificates, so that a file that is missing is told with its key.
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
			if c.tls.RootCAs, err = x509.SystemCertPool(); err != nil { // containerd adds to the machine's roots too
				c.tls.RootCAs = x509.NewCertPool()
			}
			if !c.tls.RootCAs.AppendCertsFromPEM(pem) {
				return fmt.Errorf("configs: %q: tls: ca_file: %s has no certificate in PEM form", host, c.TLS.CAFile)
			}
		}
		if c.TLS.CertFile != "" {
			own, err := tls.LoadX509KeyPair(c.TLS.CertFile, c.TLS.KeyFile)
			if err != nil {
				return fmt.Errorf("configs: %q: tls: cert_file, key_file: %w", host, err)
			}
			c.tls.Certificates = []tls.Certificate{own}
		}
		r.Configs[host] = c
	}
	return nil
}

// config is that of a host, or what holds for all others.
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
	plain, err := base64.StdEncoding.DecodeString(c.Auth.Auth)
	user, password, ok := strings.Cut(string(plain), ":")
	if err != nil || !ok {
		return Auth{}, errors.New("auth must be the base64 form of USERNAME:PASSWORD")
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

// parseEndpoint reads a mirror's URL as k3s does: without a scheme it is https, or http on this machine itself
// unless the port is 443. Without a path it is /v2.
func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		scheme := "https://"
		host, _, _ := strings.Cut(text, "/")
		if _, port, _ := net.SplitHostPort(host); isLoopback(host) && port != "443" {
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
		return nil, errors.New("it must be a URL of a host and perhaps a path; credentials belong in configs")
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

// endpoints are where an image may come from, in the order in which they are tried: its mirrors, then its registry.
// What a pod's own secrets hold is for the registry that the image names, and no mirror gets it.
// holt.local has only the endpoints of its own entries. It counts as a host only if configs names it.
func (r *registries) endpoints(ref name.Reference, auth Auth) ([]endpoint, error) {
	repo := ref.Context()
	host := repo.RegistryStr()
	m, ok := r.Mirrors[hostKey(host)]
	_, configured := r.Configs[hostKey(host)]
	isHost := configured || !isOfCluster(ref)
	if !ok && isHost {
		m = r.Mirrors[anyRegistry]
	}
	var out []endpoint
	itself := false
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
		itself = itself || !e.mirror && e.repository == repo.RepositoryStr()
		out = append(out, e)
	}
	if itself || !isHost {
		return out, nil
	}
	last := endpoint{url: &url.URL{Scheme: "https", Host: host, Path: "/v2"}, repository: repo.RepositoryStr()}
	if isLoopback(host) {
		last.url.Scheme = "" // whichever it speaks
	}
	var err error
	last.auth, err = r.authFor(host, true, auth)
	return append(out, last), err
}

func (r *registries) authFor(host string, itself bool, pods Auth) (Auth, error) {
	if itself && pods.AuthConfig != (authn.AuthConfig{}) {
		return pods, nil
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
		if exp, err := regexp.Compile(p); err == nil && exp.MatchString(repository) {
			return exp.ReplaceAllString(repository, m.Rewrites[p])
		}
	}
	return repository
}
