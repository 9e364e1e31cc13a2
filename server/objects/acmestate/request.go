package acmestate

import (
	"strconv"
	"time"

	"github.com/holt-project/holt/fsm"
)

// Request says that a site serves hosts with the certificate in a Secret. The Secret may exist or not.
type Request struct {
	// Owner is the Ingress or the Gateway.
	Owner *fsm.Object
	// Secret is a name in the owner's namespace.
	Secret string
	Hosts  []string
	// Ports has 80 if the owner serves HTTP there, and 443 if it serves TLS there.
	Ports []uint16
}

// Claim says that a namespace serves a host, with or without TLS. The host may be a wildcard.
type Claim struct {
	Namespace, Host string
	Since           time.Time
	// SingleLabel says that a wildcard stands for exactly one label, as in an Ingress.
	SingleLabel bool
}

// Source lists the requests and claims of one kind of site.
type Source struct {
	// Resources are what the result of List depends on.
	Resources []string
	List      func(v fsm.View) ([]Request, []Claim)
	// Arbitrated says that List has settled the conflicts among its own sites. Its claims count only against other sources.
	Arbitrated bool
}

// OptOut returns the name of a site's annotation that keeps ACME off the site's Secrets, or "".
func OptOut(annotations map[string]string) string {
	const (
		defaultIssuer = "kubernetes.io/tls-acme"
		own           = "holt.dev/acme"
	)
	for _, name := range []string{"cert-manager.io/issuer", "cert-manager.io/cluster-issuer"} {
		if annotations[name] != "" {
			return name
		}
	}
	if on, _ := strconv.ParseBool(annotations[defaultIssuer]); on { // as cert-manager reads it
		return defaultIssuer
	}
	if annotations[own] == "false" {
		return own
	}
	return ""
}
