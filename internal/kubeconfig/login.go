package kubeconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// credential has the fields of an ExecCredential's status.
type credential struct {
	Token       string    `json:"token"`
	Certificate string    `json:"clientCertificateData"`
	Key         string    `json:"clientKeyData"`
	Expires     time.Time `json:"expirationTimestamp"`
}

func (c credential) empty() bool { return c.Token == "" && c.Certificate == "" }

func (c credential) expired() bool { return !c.Expires.IsZero() && time.Now().After(c.Expires) }

// login is a client.Login. It keeps a credential until it expires or a server rejects it.
type login struct {
	cluster *clientcmdapi.Cluster
	user    *clientcmdapi.AuthInfo
	// unattended is Context.Unattended.
	unattended bool

	mu      sync.Mutex
	current credential // guarded by mu, like pair
	pair    tls.Certificate
}

func (l *login) Header(ctx context.Context) (http.Header, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current.empty() || l.current.expired() {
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

// renew loads the credential from the kubeconfig or, if that has none, from the plugin. The caller must hold l.mu.
func (l *login) renew(ctx context.Context) error {
	c, err := storedCredential(l.user)
	if err != nil {
		return err
	}
	if c.empty() && l.user.Exec != nil {
		c, err = runPlugin(ctx, l.user.Exec, l.cluster, l.unattended)
		if err != nil {
			return err
		}
	}
	if c.empty() {
		return errors.New("its user needs a client certificate, a token or an exec plugin")
	}

	if c.Certificate != "" {
		l.pair, err = tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key))
		if err != nil {
			return fmt.Errorf("load the client certificate: %w", err)
		}
		expires := l.pair.Leaf.NotAfter
		if time.Now().After(expires) {
			return fmt.Errorf("the client certificate expired at %s; get a new one with holt kubeconfig --user NAME, "+
				"or copy a server's admin.kubeconfig again; a server renews that file when it starts", expires.Format(time.RFC3339))
		}
	}
	l.current = c
	return nil
}

// storedCredential returns the credential that the kubeconfig contains or refers to. It reports all unreadable files at once.
func storedCredential(u *clientcmdapi.AuthInfo) (credential, error) {
	certificate, certificateErr := inlineOrFile(u.ClientCertificateData, u.ClientCertificate)
	key, keyErr := inlineOrFile(u.ClientKeyData, u.ClientKey)
	fromFile, tokenErr := inlineOrFile(nil, u.TokenFile)
	token := cmp.Or(string(fromFile), u.Token)
	if token == "" && u.AuthProvider != nil { // kubectl refreshes this token
		token = u.AuthProvider.Config["id-token"]
	}
	c := credential{Token: strings.TrimSpace(token), Certificate: string(certificate), Key: string(key)}
	return c, errors.Join(
		withoutPath(certificateErr, "client-certificate", "client-certificate-data"),
		withoutPath(keyErr, "client-key", "client-key-data"),
		withoutPath(tokenErr, "tokenFile", "token"),
	)
}

// withoutPath names a field of the kubeconfig instead of the path in it, because people paste the secret itself there.
func withoutPath(err error, pathField, inlineField string) error {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}
	return fmt.Errorf("cannot read the file in %s: %w; correct that path, or put the content into %s", pathField, failed.Err, inlineField)
}

func impersonation(u *clientcmdapi.AuthInfo) http.Header {
	h := http.Header{authenticationv1.ImpersonateGroupHeader: u.ImpersonateGroups}
	if u.Impersonate != "" {
		h.Set(authenticationv1.ImpersonateUserHeader, u.Impersonate)
	}
	if u.ImpersonateUID != "" {
		h.Set(authenticationv1.ImpersonateUIDHeader, u.ImpersonateUID)
	}
	for key, values := range u.ImpersonateUserExtra {
		escapedKey := strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
		h[authenticationv1.ImpersonateUserExtraHeaderPrefix+escapedKey] = values
	}
	return h
}
