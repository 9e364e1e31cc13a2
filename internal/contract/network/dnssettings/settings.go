package dnssettings

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

// The ConfigMap.
const (
	Namespace = "kube-system"
	Name      = "holt-dns"
)

const maxProblems = 10

// Settings holds names in lower case with a final dot. A key of Hosts or Aliases may begin with "*.".
type Settings struct {
	Hosts map[string][]netip.Addr
	// Reverse has the first name of each address of Hosts.
	Reverse     map[netip.Addr]string
	Aliases     map[string]string
	StubDomains map[string][]netip.AddrPort
	// Upstreams replace the resolvers of the node, unless the list is empty.
	Upstreams []netip.AddrPort
}

// Parse returns the settings of the valid lines, and describes the first invalid lines.
func Parse(data map[string]string) (s *Settings, problems []string) {
	s = &Settings{Hosts: map[string][]netip.Addr{}, Reverse: map[netip.Addr]string{}, Aliases: map[string]string{},
		StubDomains: map[string][]netip.AddrPort{}}
	readers := map[string]func([]string) error{
		"hosts": s.addHost, "aliases": s.addAlias, "stub-domains": s.addStubDomain, "upstreams": s.addUpstreams,
	}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		read := readers[key]
		if read == nil {
			problems = append(problems, fmt.Sprintf("%s is not a setting: use \"hosts\", \"aliases\", \"stub-domains\" or \"upstreams\"", key))
			continue
		}
		for i, line := range strings.Split(strings.TrimPrefix(data[key], "\ufeff"), "\n") {
			line, _, _ = strings.Cut(line, "#")
			words := strings.Fields(line)
			if len(words) == 0 {
				continue
			}
			if err := read(words); err != nil && len(problems) < maxProblems {
				problems = append(problems, fmt.Sprintf("%s, line %d: %v", key, i+1, err))
			}
		}
	}
	return s, problems[:min(len(problems), maxProblems)]
}

func (s *Settings) addHost(words []string) error {
	addr, err := netip.ParseAddr(words[0])
	if err != nil || addr.Zone() != "" || len(words) < 2 {
		return errors.New("write an IP address and then its names")
	}
	addr = addr.Unmap()
	names, err := parseNames(words[1:])
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.Contains(s.Hosts[name], addr) {
			s.Hosts[name] = append(s.Hosts[name], addr)
		}
		if s.Reverse[addr] == "" && !isWildcard(name) {
			s.Reverse[addr] = name
		}
	}
	return nil
}

func (s *Settings) addAlias(words []string) error {
	if len(words) != 2 || isWildcard(words[1]) {
		return errors.New("write a name and then its target")
	}
	names, err := parseNames(words)
	if err != nil {
		return err
	}
	s.Aliases[names[0]] = names[1]
	return nil
}

func (s *Settings) addStubDomain(words []string) error {
	if len(words) < 2 || isWildcard(words[0]) {
		return errors.New("write a domain and then its resolvers")
	}
	names, err := parseNames(words[:1])
	if err != nil {
		return err
	}
	resolvers, err := parseResolvers(words[1:])
	if err != nil {
		return err
	}
	s.StubDomains[names[0]] = append(s.StubDomains[names[0]], resolvers...)
	return nil
}

func (s *Settings) addUpstreams(words []string) error {
	resolvers, err := parseResolvers(words)
	if err != nil {
		return err
	}
	s.Upstreams = append(s.Upstreams, resolvers...)
	return nil
}

func isWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

func parseNames(words []string) ([]string, error) {
	var names []string
	for _, word := range words {
		name := strings.ToLower(strings.TrimSuffix(word, "."))
		for label := range strings.SplitSeq(strings.TrimPrefix(name, "*."), ".") {
			label = strings.ReplaceAll(label, "_", "x") // underscores are allowed here, unlike in RFC 1123
			if len(name) > validation.DNS1123SubdomainMaxLength || len(validation.IsDNS1123Label(label)) > 0 {
				return nil, fmt.Errorf("%.80q is not a domain name", word)
			}
		}
		names = append(names, name+".")
	}
	return names, nil
}

func parseResolvers(words []string) ([]netip.AddrPort, error) {
	var resolvers []netip.AddrPort
	for _, word := range words {
		resolver, _ := netip.ParseAddrPort(word) // the port is zero after an error
		if addr, err := netip.ParseAddr(word); err == nil {
			resolver = netip.AddrPortFrom(addr, ports.DNS)
		}
		if resolver.Port() == 0 {
			return nil, fmt.Errorf("%.80q is not a resolver: use an address such as 192.0.2.1, 192.0.2.1:5353 or [2001:db8::1]:5353", word)
		}
		resolvers = append(resolvers, resolver)
	}
	return resolvers, nil
}
