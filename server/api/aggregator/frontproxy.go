package aggregator

import (
	"crypto/tls"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/pki"
)

const (
	// ProxyName is the common name of the front proxy's certificates.
	ProxyName = "front-proxy-client"

	keyCACert = "ca.crt"
	keyCAKey  = "ca.key"
	// reissueAfter is far less than a certificate's lifetime.
	reissueAfter = 30 * 24 * time.Hour
)

// AuthorityKey names the Secret with the front proxy's CA. The cluster's CA cannot take its place: users can get
// certificates with any name from that CA, and the front proxy may speak for every user.
var AuthorityKey = fsm.Key{Resource: "secrets", Namespace: metav1.NamespaceSystem, Name: "holt-front-proxy"}

// NewAuthority returns the Secret of a new CA for the front proxy.
func NewAuthority(now time.Time) (*corev1.Secret, error) {
	ca, err := pki.NewAuthority(now)
	if err != nil {
		return nil, err
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: AuthorityKey.Namespace, Name: AuthorityKey.Name},
		Type:       "holt.dev/front-proxy",
		Data:       map[string][]byte{keyCACert: ca.CertPEM, keyCAKey: ca.KeyPEM},
	}, nil
}

// proxyIdentity holds this server's front proxy certificate, in memory only.
type proxyIdentity struct {
	mu          sync.Mutex
	revision    uint64 // of the CA's Secret
	issued      time.Time
	certificate *tls.Certificate
}

// current returns the certificate. It issues a new one if the CA has changed or the certificate is old.
func (p *proxyIdentity) current(v fsm.View) (*tls.Certificate, error) {
	o, ok := v.Get(AuthorityKey)
	if !ok {
		return nil, fmt.Errorf("the leader has not created %s yet", AuthorityKey)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.revision == o.Revision && time.Since(p.issued) < reissueAfter && pki.ValidAt(p.certificate.Leaf, time.Now()) {
		return p.certificate, nil
	}
	data := o.Value.(*corev1.Secret).Data
	ca, err := pki.LoadAuthority(data[keyCACert], data[keyCAKey])
	if err != nil {
		return nil, fmt.Errorf("%s: %w; delete the Secret to generate a new CA", AuthorityKey, err)
	}
	pair, err := ca.Issue(pki.Subject{User: ProxyName}, time.Now())
	if err != nil {
		return nil, fmt.Errorf("issue the front proxy's certificate: %w", err)
	}
	certificate, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	if err != nil {
		return nil, fmt.Errorf("load the front proxy's certificate: %w", err)
	}
	p.revision = o.Revision
	p.issued = time.Now()
	p.certificate = &certificate
	return p.certificate, nil
}
