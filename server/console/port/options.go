package port

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Options are the --console flags of holt server. The zero value opens no port.
type Options struct {
	Port uint16
	// Host is the name in links. It does not come from the TLS Secret, whose author could then divert a link's code.
	Host string
	// TLSSecret is NAMESPACE/NAME, or empty.
	TLSSecret string
	OIDC      oidc.Client
}

// Validate returns all mistakes at once.
func (o Options) Validate() (errs error) {
	isName := func(s string) bool { return len(validation.IsDNS1123Subdomain(s)) == 0 }
	_, parseErr := netip.ParseAddr(o.Host)
	isIP := parseErr == nil
	if o.Host != "" && !isIP && !isName(o.Host) {
		errs = fmt.Errorf("--console-host %q: it must be an IP address or a lowercase DNS name, without a scheme or port", o.Host)
	}
	secret := o.tlsSecret()
	validSecret := isName(secret.Namespace) && isName(secret.Name) && !sitefeed.Reserved(secret)
	if o.TLSSecret != "" && !validSecret {
		errs = errors.Join(errs, fmt.Errorf("--console-tls-secret %q: it must be NAMESPACE/NAME, and must not begin with \"kube-system/holt-\"", o.TLSSecret))
	}
	return errors.Join(errs, o.OIDC.Validate())
}

func (o Options) tlsSecret() fsm.Key {
	namespace, name, _ := strings.Cut(o.TLSSecret, "/")
	return fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}
}
