package acmestate

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/yamlfile"
)

const (
	// DNSName is the operator's Secret for DNS-01, in kube-system.
	DNSName = SettingsName + "-dns"
	dnsKey  = "dns.yaml"
)

// DNS holds the settings of DNS-01. Names are in lower case without a final dot, and servers are HOST:PORT.
type DNS struct {
	// Domains lists the hosts that are validated by DNS-01.
	Domains map[string]Domain `json:"domains"`
	// Zones are where Holt may write records.
	Zones map[string]Zone `json:"zones"`
	// Resolvers replace those of the machine.
	Resolvers []string `json:"resolvers"`
}

// Domain lists the namespaces that get certificates for a name and the names below it. "*" means all namespaces.
type Domain struct {
	Namespaces []string `json:"namespaces"`
	// WildcardNamespaces get wildcards too, whose keys are also valid for the hosts of other namespaces.
	WildcardNamespaces []string `json:"wildcard-namespaces"`
}

// Zone has exactly one provider.
type Zone struct {
	RFC2136    *RFC2136    `json:"rfc2136"`
	Cloudflare *Cloudflare `json:"cloudflare"`
	// Nameservers replace the zone's NS records, as the servers that must have a record before the CA looks.
	Nameservers []string `json:"nameservers"`
}

// RFC2136 is a server that takes dynamic updates, and the TSIG key that signs them.
type RFC2136 struct {
	Server    string `json:"server"`
	KeyName   string `json:"key-name"`
	Algorithm string `json:"key-algorithm"`
	Secret    string `json:"key-secret"`
}

// Cloudflare is an account at Cloudflare.
type Cloudflare struct {
	Token string `json:"api-token"`
}

// Closest returns the longest key that is the name or a domain above it.
func Closest[T any](entries map[string]T, name string) (key string, found bool) {
	for {
		if _, found := entries[name]; found {
			return name, true
		}
		_, parent, hasParent := strings.Cut(name, ".")
		if !hasParent {
			return "", false
		}
		name = parent
	}
}

// Allows reports whether the namespace may get a certificate for a host of the domain.
func (d Domain) Allows(namespace, host string) bool {
	listed := func(list []string) bool { return slices.Contains(list, namespace) || slices.Contains(list, "*") }
	if listed(d.WildcardNamespaces) {
		return true
	}
	return !strings.HasPrefix(host, "*") && listed(d.Namespaces)
}

// LoadDNS returns the settings. They are empty if the Secret is missing or invalid.
func LoadDNS(v fsm.View) (DNS, error) {
	o, found := v.Get(SystemKey(DNSName))
	if !found {
		return DNS{}, nil
	}
	return ParseDNS(o.Value.(*corev1.Secret).Data)
}

// ParseDNS reads the data of the operator's Secret. An error never shows a credential.
func ParseDNS(data map[string][]byte) (DNS, error) {
	if _, found := data[dnsKey]; !found || len(data) > 1 {
		return DNS{}, fmt.Errorf("it must have the key %s and no other: use --from-file=%[1]s=FILE", dnsKey)
	}
	var d DNS
	if err := yamlfile.Unmarshal(data[dnsKey], &d); err != nil {
		return DNS{}, fmt.Errorf("%s: %w", dnsKey, err)
	}
	if err := d.complete(); err != nil {
		return DNS{}, fmt.Errorf("%s: %w", dnsKey, err)
	}
	return d, nil
}

// complete validates the settings and fills in their defaults. On error, the caller must discard d.
func (d *DNS) complete() (err error) {
	if len(d.Zones) == 0 {
		return errors.New(`"zones" must list at least one DNS zone in which Holt may write records`)
	}
	if len(d.Domains) == 0 {
		return errors.New(`"domains" must list at least one domain, with the namespaces that may get certificates for it`)
	}
	if d.Zones, err = byName(d.Zones, Zone.complete); err != nil {
		return fmt.Errorf("zones: %w", err)
	}
	if d.Domains, err = byName(d.Domains, Domain.check); err != nil {
		return fmt.Errorf("domains: %w", err)
	}
	return completeServers("resolvers", d.Resolvers)
}

// byName checks the entries, and normalizes their names to lower case without a final dot.
func byName[T any](entries map[string]T, check func(T) error) (map[string]T, error) {
	out := map[string]T{}
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		name := strings.ToLower(strings.TrimSuffix(key, "."))
		if !isDNSName(name) {
			return nil, fmt.Errorf("%q must be a name such as example.com, without *", key)
		}
		if _, repeated := out[name]; repeated {
			return nil, fmt.Errorf("%s is listed twice", name)
		}
		if err := check(entries[key]); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		out[name] = entries[key]
	}
	return out, nil
}

// isDNSName allows underscores, because _acme-challenge may be a zone of its own.
func isDNSName(name string) bool {
	name = strings.TrimSuffix(name, ".")
	name = strings.ReplaceAll(name, "_", "a")
	return len(validation.IsDNS1123Subdomain(strings.ToLower(name))) == 0
}

func (d Domain) check() error {
	all := slices.Concat(d.Namespaces, d.WildcardNamespaces)
	if len(all) == 0 {
		return errors.New(`namespaces or wildcard-namespaces must list a namespace, or "*" for all`)
	}
	for _, namespace := range all {
		if namespace != "*" && len(validation.IsDNS1123Label(namespace)) > 0 {
			return fmt.Errorf(`%q must be the name of a namespace, or "*" for all`, namespace)
		}
	}
	return nil
}

func (z Zone) complete() error {
	switch {
	case (z.RFC2136 == nil) == (z.Cloudflare == nil):
		return errors.New("set either \"rfc2136\" or \"cloudflare\", but not both")
	case z.RFC2136 != nil:
		if err := z.RFC2136.complete(); err != nil {
			return fmt.Errorf("rfc2136: %w", err)
		}
	default:
		token := &z.Cloudflare.Token
		*token = strings.TrimSpace(*token)
		if *token == "" || strings.ContainsFunc(*token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return errors.New("cloudflare: api-token must contain only the token, exactly as Cloudflare shows it")
		}
	}
	return completeServers("nameservers", z.Nameservers)
}

// complete validates the settings and fills in their defaults. On error, the caller must discard r. The base64 error is
// dropped, because errors must say nothing about the secret's content.
func (r *RFC2136) complete() (err error) {
	if r.Server, err = withPort(r.Server); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	if !isDNSName(r.KeyName) {
		return errors.New("key-name must be the name of the TSIG key")
	}
	algorithms := []string{"hmac-sha1", "hmac-sha224", "hmac-sha256", "hmac-sha384", "hmac-sha512"}
	r.Algorithm = cmp.Or(strings.ToLower(strings.TrimSuffix(r.Algorithm, ".")), "hmac-sha256")
	if !slices.Contains(algorithms, r.Algorithm) {
		return errors.New("key-algorithm must be one of " + strings.Join(algorithms, ", "))
	}
	if secret, err := base64.StdEncoding.DecodeString(r.Secret); err != nil || len(secret) == 0 {
		return errors.New("key-secret must be base64, as tsig-keygen prints it")
	}
	return nil
}

func completeServers(key string, servers []string) (err error) {
	for i := range servers {
		if servers[i], err = withPort(servers[i]); err != nil {
			return fmt.Errorf("%s[%d]: %w", key, i, err)
		}
	}
	return nil
}

func withPort(server string) (string, error) {
	host, port, err := net.SplitHostPort(server)
	// Assume that the port is missing. Any other mistake fails the checks below.
	if err != nil {
		host = strings.Trim(server, "[]")
		port = "53"
	}
	_, addrErr := netip.ParseAddr(host)
	validHost := addrErr == nil || isDNSName(host)
	number, portErr := strconv.ParseUint(port, 10, 16)
	validPort := portErr == nil && number != 0
	if !validHost || !validPort {
		return "", errors.New("it must be an address or a host name, with or without a port")
	}
	return net.JoinHostPort(host, port), nil
}
