package join

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/pki"
)

// The routes that every server has for joining.
const (
	PathCA      = "/holt/v1/ca"
	PathJoin    = "/holt/v1/join"
	PathRenew   = "/holt/v1/renew"
	PathMembers = "/holt/v1/members"
	PathStatus  = "/holt/v1/status"
)

const (
	requestTimeout = 10 * time.Second
	maxAnswer      = 1 << 20
)

// ErrRefused means that a server understood the join request and rejected it, so retrying will not help.
var ErrRefused = errors.New("the cluster rejected the node")

// Request asks for a certificate. The secret admits the node.
type Request struct {
	TokenID string `json:"tokenID"`
	Secret  string `json:"secret"`
	Role    string `json:"role"`
	Name    string `json:"name"`
	// Address is the IP address under which the node serves.
	Address string `json:"address"`
	CSR     []byte `json:"csr"`
	// Proof is set by an agent that joins again under its name.
	Proof *pki.Proof `json:"proof,omitempty"`
	// Renew asks for the renewal of the certificate in Proof, and needs no token. The answer is a Renewal instead of a Grant.
	Renew bool `json:"renew,omitempty"`
	// Rotates must be true. A request without it comes from a program that is too old.
	Rotates bool `json:"rotates,omitempty"`
}

// Grant is the answer to a successful join.
type Grant struct {
	Certificate []byte `json:"certificate"`
	GossipKey   []byte `json:"gossipKey"`
	// OtherGossipKeys decrypt gossip too, during a rotation.
	OtherGossipKeys [][]byte `json:"otherGossipKeys,omitempty"`
	// Trust has the cluster's CAs. Join moves them into the identity, so a stored Grant has none.
	Trust *pki.Trust `json:"trust,omitempty"`
	// KeyRing is for servers only. It has the keys that encrypt their stored data.
	KeyRing *encryption.Ring `json:"keyRing,omitempty"`
	// Servers are the base URLs of all servers, at the time of joining.
	Servers []string `json:"servers"`
	Cluster Cluster  `json:"cluster"`
}

// GossipKeys returns all gossip keys, beginning with the key that encrypts.
func (g Grant) GossipKeys() [][]byte { return append([][]byte{g.GossipKey}, g.OtherGossipKeys...) }

// Cluster holds the settings that all nodes of a cluster share. They are fixed when the cluster is created.
type Cluster struct {
	ClusterCIDR netip.Prefix `json:"clusterCIDR"`
	ServiceCIDR netip.Prefix `json:"serviceCIDR"`
	DNS         netip.Addr   `json:"dns"`
	Domain      string       `json:"domain"`
	// The ranges of the other family are set only in a dual-stack cluster.
	SecondaryClusterCIDR netip.Prefix `json:"secondaryClusterCIDR,omitzero"`
	SecondaryServiceCIDR netip.Prefix `json:"secondaryServiceCIDR,omitzero"`
}

// ClusterCIDRs returns the range of pods in each family.
func (c Cluster) ClusterCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ClusterCIDR, c.SecondaryClusterCIDR)
}

// ServiceCIDRs returns the range of Services in each family.
func (c Cluster) ServiceCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ServiceCIDR, c.SecondaryServiceCIDR)
}

// Refusal is the body of an error answer.
type Refusal struct {
	Error string `json:"error"`
}

// URL completes a server's address, with or without scheme and port.
func URL(address string) (string, error) {
	// Here and below, ParseAddr only tests for an IP address. An error is normal for a hostname.
	if a, err := netip.ParseAddr(address); err == nil && a.Is6() {
		address = "[" + address + "]"
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	u, err := url.Parse(address)
	if err != nil || !isServerURL(u) {
		return "", fmt.Errorf("%q is not a server's address: use https://HOST:%d, with an IPv6 address in brackets", address, ports.API)
	}
	port := u.Port()
	if port == "" {
		port = strconv.Itoa(ports.API)
	}
	host := u.Hostname()
	if a, err := netip.ParseAddr(host); err == nil {
		host = a.String() // an IPv6 address has many spellings, and URLs are compared as text
	}
	return "https://" + net.JoinHostPort(host, port), nil
}

// isServerURL reports whether u uses HTTPS and has a host, but no path.
func isServerURL(u *url.URL) bool {
	unbracketedIPv6 := strings.Count(u.Host, ":") > 1 && u.Host[0] != '['
	return u.Scheme == "https" && u.Hostname() != "" && !unbracketedIPv6 && strings.Trim(u.Path, "/") == ""
}

// Applicant is a machine that wants to join.
type Applicant struct {
	Token         pki.Token
	Name, Address string
	// Earlier is the certificate that an agent had before, with its key. It may be nil.
	Earlier *pki.Pair
}

// Join gets an identity from the first server that grants one. It tries each server once, and stops at an error that matches
// ErrRefused. The caller may retry after any other error.
func Join(ctx context.Context, servers []string, a Applicant) (pki.Identity, Grant, error) {
	var errs error
	for _, s := range servers {
		id, grant, err := joinAt(ctx, s, a)
		if err == nil || errors.Is(err, ErrRefused) {
			return id, grant, err
		}
		errs = errors.Join(errs, fmt.Errorf("%s: %w", s, err))
	}
	return pki.Identity{}, Grant{}, errs
}

func joinAt(ctx context.Context, server string, a Applicant) (id pki.Identity, g Grant, err error) {
	authority, err := fetchAuthority(ctx, server, a.Token.Fingerprint)
	if err != nil {
		return id, g, err
	}
	csr, key, err := pki.NewRequest()
	if err != nil {
		return id, g, err
	}
	pool := x509.NewCertPool()
	pool.AddCert(authority)
	req := Request{
		TokenID: a.Token.ID,
		Secret:  a.Token.Secret,
		Role:    a.Token.Role,
		Name:    a.Name,
		Address: a.Address,
		CSR:     csr,
		Rotates: true,
	}
	if a.Earlier != nil {
		req.Proof, err = a.Earlier.Prove(csr)
		if err != nil {
			return id, g, fmt.Errorf("sign the request with the previous key: %w", err)
		}
	}
	body, err := json.Marshal(req)
	if err != nil {
		return id, g, err
	}
	// Only a server may get the secret. An agent's certificate may name any address, and must not pass.
	trusted := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, VerifyConnection: pki.OnlyServers}
	if err := checkRelease(ctx, trusted, server); err != nil {
		return id, g, err
	}
	answer, err := call(ctx, trusted, http.MethodPost, server+PathJoin, body)
	if err != nil {
		return id, g, err
	}
	if err := json.Unmarshal(answer, &g); err != nil {
		return id, g, fmt.Errorf("cannot decode the server's response: %w", err)
	}
	if g.Trust == nil {
		return id, g, errors.New("the server's response does not contain the cluster's CAs")
	}
	id = pki.NewIdentity(pki.Pair{CertPEM: g.Certificate, KeyPEM: key}, *g.Trust)
	g.Trust = nil // only the identity stores the CAs
	if _, err := id.ClientTLS(); err != nil {
		return pki.Identity{}, Grant{}, fmt.Errorf("the server granted a certificate that cannot be used: %w", err)
	}
	return id, g, nil
}

// checkRelease fails if the server is too old, before it has granted anything. No answer to an applicant has a version, so the
// check asks for a renewal without a certificate. A recent server calls that a bad request, while one that is too old knows
// no renewals on this route, and rejects the missing token.
func checkRelease(ctx context.Context, config *tls.Config, server string) error {
	body, err := json.Marshal(Request{Renew: true})
	if err != nil {
		return err
	}
	_, err = call(ctx, config, http.MethodPost, server+PathJoin, body)
	refused, isRefused := errors.AsType[refusedError](err)
	switch {
	case !isRefused:
		return err
	case refused.code == http.StatusUnauthorized:
		return fmt.Errorf("%w: %w", ErrRefused, compat.TooOld("the server at "+server))
	}
	return nil
}

// fetchAuthority gets the CA certificate from a server that is not yet trusted. It returns the certificate only if it has the
// given fingerprint.
func fetchAuthority(ctx context.Context, server, fingerprint string) (*x509.Certificate, error) {
	untrusted := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true} //nolint:gosec // compared below
	data, err := call(ctx, untrusted, http.MethodGet, server+PathCA+"?"+AuthorityFingerprint+"="+fingerprint, nil)
	if err != nil {
		return nil, err
	}
	got, err := pki.Fingerprint(data)
	if err != nil {
		return nil, fmt.Errorf("the server's CA: %w", err)
	}
	if got != fingerprint {
		return nil, fmt.Errorf("%w: the server's CA does not match the token: either the token belongs to another cluster, "+
			"or someone is intercepting the connection", ErrRefused)
	}
	return pki.ParseCertificate(data)
}

func call(ctx context.Context, c *tls.Config, method, url string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: c}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse // a redirect could send the secret elsewhere
	}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxAnswer {
		return nil, fmt.Errorf("the server's response is longer than %d bytes", maxAnswer)
	}
	if resp.StatusCode == http.StatusOK {
		return data, nil
	}
	return nil, responseError(resp, data)
}

// responseError converts an error response. A 4xx status other than 429 is final, so it matches ErrRefused.
func responseError(resp *http.Response, data []byte) error {
	var r Refusal
	// A body that cannot be decoded may come from a proxy, so the HTTP status says more than the decoding error.
	if json.Unmarshal(data, &r) != nil || r.Error == "" {
		r.Error = resp.Status
	}
	if resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusTooManyRequests {
		return refusedError{resp.StatusCode, r.Error}
	}
	return errors.New(r.Error)
}

// refusedError is a final error response, with its HTTP status.
type refusedError struct {
	code int
	text string
}

func (e refusedError) Error() string { return ErrRefused.Error() + ": " + e.text }

func (e refusedError) Unwrap() error { return ErrRefused }
