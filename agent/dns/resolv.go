package dns

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// These are the limits that C libraries support and that Kubernetes allows.
	maxNameservers   = 3
	maxSearchDomains = 32
	maxSearchChars   = 2048
)

// PodConfig is what a pod's resolv.conf is made from.
type PodConfig struct {
	Domain  string       // the cluster's domain
	Servers []netip.Addr // the cluster's DNS
	Host    string       // the text of the node's own resolv.conf
}

// resolv is a parsed resolv.conf.
type resolv struct {
	servers  []netip.Addr
	searches []string
	options  []string
}

// PodResolv returns a pod's resolv.conf, according to its dnsPolicy and dnsConfig. Lists that exceed the limits of C
// libraries are truncated. An error means that the pod's settings are invalid.
func PodResolv(pod *corev1.Pod, cfg PodConfig) (string, error) {
	host := parseResolv(cfg.Host)
	var r resolv
	policy := effectivePolicy(pod)
	switch policy {
	case corev1.DNSClusterFirst:
		r = resolv{servers: slices.Clone(cfg.Servers), options: []string{"ndots:5"}}
		r.searches = append([]string{pod.Namespace + ".svc." + cfg.Domain, "svc." + cfg.Domain, cfg.Domain}, host.searches...)
	case corev1.DNSDefault:
		r = host
		if !pod.Spec.HostNetwork {
			r.servers = reachable(host.servers, cfg.Servers)
		}
	case corev1.DNSNone:
		if pod.Spec.DNSConfig == nil || len(pod.Spec.DNSConfig.Nameservers) == 0 {
			return "", errors.New("dns: dnsPolicy None needs at least one nameserver in dnsConfig")
		}
	default:
		return "", fmt.Errorf("dns: unknown dnsPolicy %q", policy)
	}
	if err := r.merge(pod.Spec.DNSConfig); err != nil {
		return "", err
	}
	return r.String(), nil
}

// effectivePolicy reduces the pod's dnsPolicy to ClusterFirst, Default or None. A hostNetwork pod uses the node's
// resolvers unless it asks for ClusterFirstWithHostNet.
func effectivePolicy(pod *corev1.Pod) corev1.DNSPolicy {
	p := pod.Spec.DNSPolicy
	switch {
	case p == corev1.DNSClusterFirstWithHostNet:
		return corev1.DNSClusterFirst
	case p == "" || p == corev1.DNSClusterFirst:
		if pod.Spec.HostNetwork {
			return corev1.DNSDefault
		}
		return corev1.DNSClusterFirst
	default:
		return p
	}
}

// reachable returns those of the node's resolvers that a pod can reach, which excludes loopback addresses and addresses
// with a zone. If that leaves nothing, it returns the cluster's DNS, which forwards to the node's resolvers.
func reachable(host, cluster []netip.Addr) []netip.Addr {
	var out []netip.Addr
	for _, a := range host {
		if !a.IsLoopback() && !a.IsUnspecified() && a.Zone() == "" {
			out = append(out, a)
		}
	}
	if len(out) == 0 {
		return slices.Clone(cluster)
	}
	return out
}

func (r *resolv) merge(c *corev1.PodDNSConfig) error {
	if c == nil {
		return nil
	}
	for _, text := range c.Nameservers {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("dns: nameserver %q in dnsConfig is not an IP address", text)
		}
		r.servers = append(r.servers, a)
	}
	for _, s := range c.Searches {
		if !isOneWord(s) {
			return fmt.Errorf("dns: search %q in dnsConfig is not a valid domain", s)
		}
		r.searches = append(r.searches, s)
	}
	for _, o := range c.Options {
		option := o.Name
		if o.Value != nil && *o.Value != "" {
			option += ":" + *o.Value
		}
		if !isOneWord(option) {
			return fmt.Errorf("dns: option %q in dnsConfig must be a single word", option)
		}
		r.options = slices.DeleteFunc(slices.Clone(r.options), func(have string) bool {
			name, _, _ := strings.Cut(have, ":")
			return name == o.Name
		})
		r.options = append(r.options, option)
	}
	return nil
}

// isOneWord reports whether s is safe to put in resolv.conf. The check keeps a pod from injecting lines into the file.
func isOneWord(s string) bool { return s != "" && !strings.ContainsAny(s, " \t\r\n#;") }

func (r *resolv) String() string {
	servers := unique(r.servers)
	searches := unique(r.searches)
	servers = servers[:min(len(servers), maxNameservers)]
	searches = searches[:min(len(searches), maxSearchDomains)]
	for len(strings.Join(searches, " ")) > maxSearchChars {
		searches = searches[:len(searches)-1]
	}
	var b strings.Builder
	for _, a := range servers {
		fmt.Fprintf(&b, "nameserver %s\n", a)
	}
	if len(searches) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(searches, " "))
	}
	if len(r.options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(r.options, " "))
	}
	return b.String()
}

func unique[T comparable](in []T) []T {
	var out []T
	for _, v := range in {
		if !slices.Contains(out, v) {
			out = append(out, v)
		}
	}
	return out
}

// parseResolv parses a resolv.conf as C libraries do: it skips unknown lines, and the last search list wins.
func parseResolv(text string) resolv {
	var r resolv
	for line := range strings.Lines(text) {
		if i := strings.IndexAny(line, "#;"); i >= 0 {
			line = line[:i]
		}
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		switch words[0] {
		case "nameserver":
			// An invalid address is skipped.
			if a, err := netip.ParseAddr(words[1]); err == nil {
				r.servers = append(r.servers, a)
			}
		case "search", "domain":
			r.searches = slices.DeleteFunc(slices.Clone(words[1:]), func(s string) bool { return s == "." })
		case "options":
			r.options = append(r.options, words[1:]...)
		}
	}
	return r
}
