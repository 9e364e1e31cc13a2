package feed

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
)

// The ConfigMap of the settings. It need not exist.
const (
	SettingsNamespace = "kube-system"
	SettingsName      = "holt-sites"
)

// PrivateBackendsKey is the key of Settings.PrivateBackends.
const PrivateBackendsKey = "private-backends"

// Settings apply to all sites of a cluster.
type Settings struct {
	// Nodes selects the nodes that serve sites.
	Nodes labels.Selector
	// ProxyProtocol are the peers that send a PROXY header.
	ProxyProtocol []netip.Prefix
	// TrustedProxies are the peers whose X-Forwarded headers are trusted.
	TrustedProxies []netip.Prefix
	// PrivateBackends are the private ranges to which an ExternalName or an auth-url may lead.
	PrivateBackends []netip.Prefix
	// AccessLog is the format, or "" for no log.
	AccessLog string
	Compress  bool
	// DefaultCertificate is the Secret for hosts of Ingresses without a certificate.
	DefaultCertificate types.NamespacedName
}

// ParseSettings parses the ConfigMap, which may be nil. If some settings are invalid, it returns the valid ones together
// with an error. An invalid node selector selects no node.
func ParseSettings(c *corev1.ConfigMap) (Settings, error) {
	s := Settings{Nodes: labels.Everything()}
	if c == nil {
		return s, nil
	}
	var errs error
	for _, key := range slices.Sorted(maps.Keys(c.Data)) {
		value := strings.TrimSpace(strings.TrimPrefix(c.Data[key], "\ufeff"))
		if err := s.set(key, value); err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s: %w", key, err))
		}
	}
	if len(c.BinaryData) > 0 {
		errs = errors.Join(errs, errors.New("binaryData is ignored: save the files as UTF-8"))
	}
	return s, errs
}

// set applies one setting. An invalid node selector selects no node, and an invalid list of ranges is empty.
func (s *Settings) set(key, value string) (err error) {
	switch key {
	case "node-selector":
		if s.Nodes, err = labels.Parse(value); err != nil {
			s.Nodes = labels.Nothing()
		}
	case "proxy-protocol":
		s.ProxyProtocol, err = ParseRanges(value)
	case "trusted-proxies":
		s.TrustedProxies, err = ParseRanges(value)
	case PrivateBackendsKey:
		s.PrivateBackends, err = ParseRanges(value)
	case "access-log":
		if !slices.Contains([]string{"", "combined", "common", "ingress-nginx", "json"}, value) {
			return fmt.Errorf(`%q is not a log format; use "combined", "common", "ingress-nginx" or "json"`, value)
		}
		s.AccessLog = value
	case "compress":
		if s.Compress, err = strconv.ParseBool(value); err != nil {
			return fmt.Errorf("%q is not true or false", value)
		}
	case "default-certificate":
		namespace, name, _ := strings.Cut(value, "/")
		if value != "" && (namespace == "" || name == "") {
			return fmt.Errorf("%q is not NAMESPACE/SECRET", value)
		}
		s.DefaultCertificate = types.NamespacedName{Namespace: namespace, Name: name}
	default:
		return errors.New("unknown key; the keys are node-selector, proxy-protocol, trusted-proxies, private-backends, " +
			"access-log, compress and default-certificate")
	}
	return err
}

// ParseRanges parses a list of CIDR ranges and single addresses, separated by commas or white space.
func ParseRanges(value string) ([]netip.Prefix, error) {
	var ranges []netip.Prefix
	for text := range strings.FieldsSeq(strings.ReplaceAll(value, ",", " ")) {
		// A single address is not a valid prefix, so its result replaces that error.
		p, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			p, err = addr.Prefix(addr.BitLen())
		}
		if err != nil || p.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is not an address or a range such as 192.0.2.0/24", text)
		}
		ranges = append(ranges, p.Masked())
	}
	return ranges, nil
}
