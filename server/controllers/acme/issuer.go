package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"sync"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	accountType corev1.SecretType = "holt.dev/acme-account"

	requestTimeout = 30 * time.Second
	pollInterval   = 250 * time.Millisecond
	// registerRetryDelay is how long all attempts reuse a registration error before one of them tries again.
	registerRetryDelay = time.Second
)

// issuer is the client of one CA, for one version of the settings.
type issuer struct {
	settings acmestate.Settings
	secrets  secrets
	client   *acmez.Client
	conns    *http.Transport
	// creating is held from the request for an order until its URL is stored, so a leader that crashes loses at most one
	// order.
	creating sync.Mutex

	mu        sync.Mutex // guards the account's Secret and the fields below
	lastErr   error
	lastReply reply
	retryAt   time.Time
}

func newIssuer(s acmestate.Settings, store secrets, userAgent string) *issuer {
	conns := &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		TLSClientConfig:        &tls.Config{},
		MaxIdleConnsPerHost:    maxAttempts,
		TLSHandshakeTimeout:    requestTimeout,
		IdleConnTimeout:        time.Minute,
		MaxResponseHeaderBytes: 64 << 10,
	}
	if s.CA != "" {
		conns.TLSClientConfig.RootCAs = x509.NewCertPool()
		conns.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(s.CA))
	}
	client := &acmez.Client{
		Directory:    s.Directory,
		UserAgent:    userAgent,
		PollInterval: time.Second,
		HTTPClient:   &http.Client{Transport: transport{conns}, Timeout: requestTimeout},
	}
	return &issuer{settings: s, secrets: store, conns: conns, client: client}
}

func (i *issuer) accountKey() fsm.Key {
	return acmestate.SystemKey(acmestate.SettingsName + "-account-" + acmestate.Hash(i.settings.Directory, i.settings.KeyID))
}

// account returns the stored account. It first registers the account or updates its email address, if necessary. After a
// failure it returns the same error until retryAt, without contacting the CA. A failure is not remembered if ctx has ended.
func (i *issuer) account(ctx context.Context, last *reply) (acmez.Account, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Now().Before(i.retryAt) {
		*last = i.lastReply
		return acmez.Account{}, i.lastErr
	}
	account, err := i.register(ctx)
	if err != nil && ctx.Err() == nil {
		i.lastErr = err
		i.lastReply = *last
		i.retryAt = latest(time.Now().Add(registerRetryDelay), last.retryAfter)
	}
	return account, err
}

func (i *issuer) register(ctx context.Context) (acmez.Account, error) {
	account := acmez.Account{Contact: []string{"mailto:" + i.settings.Email}}
	data, err := i.accountData(ctx)
	if err != nil {
		return account, err
	}
	if account.PrivateKey, err = parseKey(string(data["key"])); err != nil {
		return account, obstacle{"AccountRefused", fmt.Sprintf("The stored ACME account is damaged: %v. Delete %s to get a new account.", err, i.accountKey())}
	}
	account.Location = string(data["url"])
	switch {
	case account.Location == "":
		account, err = i.newAccount(ctx, account)
	case string(data["email"]) != i.settings.Email:
		_, err = i.client.UpdateAccount(ctx, account)
	default:
		return account, nil
	}
	if err != nil {
		return account, err
	}
	return account, i.storeAccount(ctx, map[string]string{"key": string(data["key"]), "url": account.Location, "email": i.settings.Email})
}

// accountData returns the data of the account's Secret, and creates the Secret with a new key if it is missing. The key
// is stored before the CA sees it, so repeating a registration returns the same account.
func (i *issuer) accountData(ctx context.Context) (map[string][]byte, error) {
	if o := i.secrets.get(i.accountKey()); o != nil {
		return o.Value.(*corev1.Secret).Data, nil
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	if err := i.storeAccount(ctx, map[string]string{"key": key}); err != nil {
		return nil, err
	}
	return map[string][]byte{"key": []byte(key)}, nil
}

func (i *issuer) newAccount(ctx context.Context, account acmez.Account) (acmez.Account, error) {
	account.TermsOfServiceAgreed = true
	if s := i.settings; s.KeyID != "" {
		if err := account.SetExternalAccountBinding(ctx, i.client, acmez.EAB{KeyID: s.KeyID, MACKey: s.MACKey}); err != nil {
			return account, err
		}
	}
	return i.client.NewAccount(ctx, account)
}

func (i *issuer) storeAccount(ctx context.Context, values map[string]string) error {
	s := editable(i.accountKey(), i.secrets.get(i.accountKey()), accountType)
	for key, value := range values {
		s.Data[key] = []byte(value)
	}
	return i.secrets.put(ctx, s)
}

// forgetAccount makes the next attempt register the key again, because the CA does not know the account's URL.
func (i *issuer) forgetAccount(ctx context.Context, url string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if o := i.secrets.get(i.accountKey()); o == nil || string(o.Value.(*corev1.Secret).Data["url"]) != url {
		return nil
	}
	return i.storeAccount(ctx, map[string]string{"url": ""})
}
