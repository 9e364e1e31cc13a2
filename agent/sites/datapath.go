package sites

import (
	"io"
	"log/slog"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

func proxyConfig(s *Sites) httpproxy.Config {
	return httpproxy.Config{
		Log:           s.cfg.Log,
		Node:          s.cfg.NodeName,
		Permits:       s.cfg.Permits,
		Dial:          s.cfg.Dial,
		DialExternal:  s.cfg.Guard.externalDialer(s.cfg.Dial),
		HTTPChallenge: s.challenges.HTTP,
		ALPNChallenge: s.challenges.ALPN,
	}
}

// dataPath gives the proxy a table and everything that the table refers to.
type dataPath struct {
	proxy     *httpproxy.Proxy
	endpoints *endpoints
	accessLog io.Writer
	log       *slog.Logger
	// The Secrets that the proxy has, by key.
	certificates, users map[string]*corev1.Secret
}

// set loads what the new table needs before the switch, and drops what the old table needed after it.
func (d *dataPath) set(in *input, table *routing.Table) {
	settings := httpproxy.Settings{ProxyProtocolFrom: in.settings.ProxyProtocol, TrustedProxies: in.settings.TrustedProxies,
		AccessLogFormat: in.settings.AccessLog, Compress: in.settings.Compress}
	if settings.AccessLogFormat != "" {
		settings.AccessLog = d.accessLog
	}
	if err := d.proxy.SetSettings(settings); err != nil {
		d.log.Error("the settings of sites are refused", "error", err)
	}
	setCertificate := func(key string, data map[string][]byte) error {
		return d.proxy.SetCertificate(key, data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey])
	}
	setUsers := func(key string, data map[string][]byte) error { return d.proxy.SetUsers(key, data[ingress.UsersKey]) }
	refs := referencesOf(table)
	certificates, users := d.load(in, refs.certificates, d.certificates, setCertificate), d.load(in, refs.users, d.users, setUsers)
	d.endpoints.add(refs.endpoints)

	d.proxy.SetTable(table)

	d.endpoints.keepOnly(refs.endpoints)
	unload(d.certificates, certificates, setCertificate)
	unload(d.users, users, setUsers)
	d.certificates, d.users = certificates, users
}

// setSecret gives the proxy a Secret's data. nil makes it forget the key.
type setSecret func(key string, data map[string][]byte) error

// load sets the Secrets that have changed, and returns all that exist.
func (d *dataPath) load(in *input, keys map[string]bool, old map[string]*corev1.Secret, set setSecret) map[string]*corev1.Secret {
	next := make(map[string]*corev1.Secret, len(keys))
	for key := range keys {
		namespace, name, _ := strings.Cut(key, "/")
		secret := in.secret(namespace, name)
		if secret == nil {
			continue
		}
		if next[key] = secret; secret != old[key] {
			if err := set(key, secret.Data); err != nil {
				d.log.Warn("a Secret of a site is not valid", "secret", key, "error", err)
			}
		}
	}
	return next
}

func unload(old, next map[string]*corev1.Secret, set setSecret) {
	for key := range old {
		if next[key] == nil {
			_ = set(key, nil) // forgetting cannot fail
		}
	}
}
