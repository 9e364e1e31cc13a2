package external

import (
	"cmp"
	"iter"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/sites/routing"
)

// maxHost is the length of the longest name in DNS, with its final dot.
const maxHost = 254

// Kind says how a site refers to a host.
type Kind string

// The kinds of targets. A client receives the whole response of an ExternalName, but only the status and some headers from
// an auth-url.
const (
	Name    Kind = "ExternalName"
	AuthURL Kind = "auth-url"
)

// Target is a port of a host that the sites of a namespace dial. The host is a name in lower case, or an address.
type Target struct {
	Namespace string `json:"namespace"`
	Kind      Kind   `json:"kind"`
	Host      string `json:"host"`
	Port      uint16 `json:"port"`
}

// NewTarget reads an address of the form HOST:PORT.
func NewTarget(namespace string, kind Kind, address string) (t Target, ok bool) {
	host, port, _ := net.SplitHostPort(strings.ToLower(address)) // an error leaves no port
	number, err := strconv.ParseUint(port, 10, 16)
	printable := !strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' })
	validHost := host != "" && len(host) <= maxHost && printable
	return Target{namespace, kind, host, uint16(number)}, err == nil && validHost
}

// OfURL returns the target of a rule's auth-url, unless the URL points to a Service. host is the name of the rule's host. ok
// is also false if the URL is invalid.
func OfURL(rule *routing.Rule, host string) (t Target, ok bool) {
	if rule.ExternalAuth == nil || rule.ExternalAuth.Backend != nil {
		return t, false
	}
	u, err := url.Parse(string(rule.ExternalAuth.URL))
	if err != nil {
		return t, false
	}
	if u.Host != "$host" {
		host = u.Hostname()
	}
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	return NewTarget(rule.Source.Namespace, AuthURL, net.JoinHostPort(host, cmp.Or(u.Port(), port)))
}

// Address returns HOST:PORT.
func (t Target) Address() string { return net.JoinHostPort(t.Host, strconv.Itoa(int(t.Port))) }

// Compare orders targets by their fields.
func (t Target) Compare(o Target) int {
	return cmp.Or(cmp.Compare(t.Namespace, o.Namespace), cmp.Compare(t.Kind, o.Kind),
		cmp.Compare(t.Host, o.Host), cmp.Compare(t.Port, o.Port))
}

// First returns at most n targets. It takes them from the namespaces in turn, so that a namespace with many targets cannot
// crowd out the others.
func First(n int, targets iter.Seq[Target]) []Target {
	sorted := slices.SortedFunc(targets, Target.Compare)
	turn := map[Target]int{}
	for i, t := range sorted {
		if i > 0 && sorted[i-1].Namespace == t.Namespace {
			turn[t] = turn[sorted[i-1]] + 1
		}
	}
	slices.SortStableFunc(sorted, func(a, b Target) int { return turn[a] - turn[b] })
	return sorted[:min(len(sorted), n)]
}
