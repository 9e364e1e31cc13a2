package kubeconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	v1 "k8s.io/client-go/tools/clientcmd/api/v1"
)

// credential has the fields of an ExecCredential's status.
type credential struct {
	Token       string    `json:"token"`
	Certificate string    `json:"clientCertificateData"`
	Key         string    `json:"clientKeyData"`
	Expires     time.Time `json:"expirationTimestamp"`
}

func (c credential) empty() bool { return c.Token == "" && c.Certificate == "" }

// login is a client.Login. It keeps a credential until that expires or is refused.
type login struct {
	cluster v1.Cluster
	user    v1.AuthInfo
	// unattended is Context.Unattended.
	unattended bool

	mu      sync.Mutex
	current credential // guarded by mu, like pair
	pair    tls.Certificate
}

func (l *login) Header(ctx context.Context) (http.Header, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.current; c.empty() || !c.Expires.IsZero() && time.Now().After(c.Expires) {
		if err := l.renew(ctx); err != nil {
			return nil, err
		}
	}
	h := impersonation(l.user)
	if l.current.Token != "" {
		h.Set("Authorization", "Bearer "+l.current.Token)
	}
	return h, nil
}

func (l *login) Refused() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = credential{}
}

func (l *login) certificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return new(l.pair), nil
}

func (l *login) renew(ctx context.Context) error {
	c, err := storedCredential(l.user)
	if err == nil && c.empty() && l.user.Exec != nil {
		c, err = runPlugin(ctx, l.user.Exec, l.cluster, l.unattended)
	}
	switch {
	case err != nil:
		return err
	case c.empty():
		return errors.New("its user needs a client certificate, a token or an exec plug-in")
	case c.Certificate != "":
		if l.pair, err = tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key)); err != nil {
			return fmt.Errorf("the client certificate: %w", err)
		}
		if end := l.pair.Leaf.NotAfter; time.Now().After(end) {
			return fmt.Errorf("the client certificate expired at %s: get a new one with holt kubeconfig, or copy a server's admin.kubeconfig again",
				end.Format(time.RFC3339))
		}
	}
	l.current = c
	return nil
}

func storedCredential(u v1.AuthInfo) (credential, error) {
	certificate, certificateErr := inlineOrFile(u.ClientCertificateData, u.ClientCertificate)
	key, keyErr := inlineOrFile(u.ClientKeyData, u.ClientKey)
	fromFile, tokenErr := inlineOrFile(nil, u.TokenFile)
	token := cmp.Or(string(fromFile), u.Token)
	if token == "" && u.AuthProvider != nil { // kubectl refreshes this token
		token = u.AuthProvider.Config["id-token"]
	}
	return credential{Token: strings.TrimSpace(token), Certificate: string(certificate), Key: string(key)}, errors.Join(certificateErr, keyErr, tokenErr)
}

func impersonation(u v1.AuthInfo) http.Header {
	h := http.Header{authenticationv1.ImpersonateGroupHeader: u.ImpersonateGroups}
	if u.Impersonate != "" {
		h.Set(authenticationv1.ImpersonateUserHeader, u.Impersonate)
	}
	if u.ImpersonateUID != "" {
		h.Set(authenticationv1.ImpersonateUIDHeader, u.ImpersonateUID)
	}
	for key, values := range u.ImpersonateUserExtra {
		h[authenticationv1.ImpersonateUserExtraHeaderPrefix+strings.ReplaceAll(url.QueryEscape(key), "+", "%20")] = values
	}
	return h
}
