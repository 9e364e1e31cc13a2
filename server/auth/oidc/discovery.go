package oidc

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// maxKeys bounds the work for a token without a key ID.
const maxKeys = 100

// keySource is the location of an issuer's keys. If authorityPEM is empty, the system's CAs are used.
type keySource struct{ url, discoveryURL, authorityPEM string }

// discovery is an issuer's discovery document.
type discovery struct {
	Issuer        string `json:"issuer"`
	Keys          string `json:"jwks_uri"`
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Scopes        any    `json:"scopes_supported"` // any, so that a wrong type does not prevent fetching the keys
}

func (s keySource) transport(timeout time.Duration) *http.Transport {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: timeout, MaxResponseHeaderBytes: maxDocument}
	if s.authorityPEM != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(s.authorityPEM))
	}
	return transport
}

// fetch reads the discovery document into discovery, and follows it to the public signing keys.
func (s keySource) fetch(ctx context.Context, timeout time.Duration, discovery *discovery) ([]jose.JSONWebKey, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	transport := s.transport(timeout)
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: onlyHTTPS{transport}}
	url := cmp.Or(s.discoveryURL, strings.TrimSuffix(s.url, "/")+"/.well-known/openid-configuration")
	if err := getJSON(ctx, client, url, discovery); err != nil {
		return nil, err
	}
	if discovery.Issuer != s.url {
		return nil, fmt.Errorf("%s reports the issuer %.200q, which must exactly match the configured issuer URL", url, discovery.Issuer)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := getJSON(ctx, client, discovery.Keys, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil || len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("%s did not return a key set, or returned more than %d keys", discovery.Keys, maxKeys)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys { // RFC 7517 says to ignore keys of unknown types, and malformed ones
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func getJSON(ctx context.Context, client *http.Client, url string, out any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with status %d", url, response.StatusCode)
	}
	data, err := readDocument(response.Body)
	if err == nil {
		err = json.Unmarshal(data, out)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	return nil
}

// onlyHTTPS rejects plain HTTP, even after a redirect.
type onlyHTTPS struct{ next http.RoundTripper }

func (o onlyHTTPS) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("keys must be fetched over HTTPS")
	}
	return o.next.RoundTrip(r)
}
