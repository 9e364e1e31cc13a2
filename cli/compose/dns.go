package compose

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// text is a setting or a mounted file in which a service may name hosts.
type text struct {
	at    key
	value string
}

func (s *service) remember(at key, words ...string) {
	s.texts = append(s.texts, text{at, strings.Join(words, " ")})
}

// mentions returns the keys that use a name as a host: in a URL, before a port, or as the value of a setting such as DB_HOST.
func (s *service) mentions(name string) (keys []key) {
	var asHost *regexp.Regexp
	for _, t := range s.texts {
		if !strings.Contains(t.value, name) {
			continue
		}
		if asHost == nil {
			asHost = regexp.MustCompile(strings.ReplaceAll(
				`(://|@|\s-h ?|(?i:host|hostname|addr|address|server)["']?[ =:]+["']?)%(:\d|[^\w.:@-]|$)|(^|[^\w./-])%:\d+\b`,
				"%", regexp.QuoteMeta(name)))
		}
		if asHost.MatchString(t.value) {
			keys = append(keys, t.at)
		}
	}
	return keys
}

func (s *service) hasFixedAddress() bool { return s.Deploy.EndpointMode == "vip" || s.sleeps() }

// ownName makes the service's name resolve. It does so even after rejecting the endpoint mode, which makes Load fail in
// the end.
func (s *service) ownName() {
	at := s.at("deploy", "endpoint_mode")
	switch {
	case s.Deploy.EndpointMode != "" && s.Deploy.EndpointMode != "dnsrr" && s.Deploy.EndpointMode != "vip":
		at.reject("unknown mode: use \"vip\" or \"dnsrr\"")
	case s.sleeps() && len(s.listens) == 0: // sleep has rejected that
	case s.hasFixedAddress() && len(s.listens) == 0:
		at.reject("a service with a fixed address must declare its ports: list them under \"expose\"")
	case s.hasFixedAddress():
		s.addService(at, "vip", corev1.ServiceSpec{Ports: s.listens})
	}
	s.addName(s.key, s.Name)
}

func (s *service) aliases() {
	s.addName(s.at("container_name"), s.ContainerName)
	origin := s.t.origins["Service "+label(s.Hostname)]
	takenByOther := origin != "" && origin != s.title()
	if strings.Contains(s.Hostname, ".") || takenByOther {
		s.at("hostname").note("this hostname resolves only inside the container: other services reach it as %s", s.w.name)
	} else {
		s.addName(s.at("hostname"), s.Hostname)
	}
	for _, name := range sorted(s.Networks) {
		network := valueOf(s.Networks[name])
		at := s.at("networks", name)
		for _, alias := range network.Aliases {
			s.addName(at.at("aliases").item(alias), alias)
		}
		if use := network.UseServiceNameAlias; use != nil && !*use {
			at.at("use_service_name_alias").noteIgnored("every service in the project can resolve this service's name")
		}
	}
	for _, link := range s.Links {
		if name, alias, _ := strings.Cut(link, ":"); s.t.byName[name] != nil {
			s.t.byName[name].addName(s.at("links").item(link), alias)
		}
	}
}

// addName lets a name resolve to the service's pods, on every port.
func (s *service) addName(at key, name string) {
	if name == "" {
		return
	}
	s.names = append(s.names, name, label(name))
	// A service with rolling updates must not get requests before it is ready. Other services publish their addresses
	// right away, because the members of a database cluster must find each other in order to become ready.
	spec := corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP, ClusterIP: corev1.ClusterIPNone, Selector: s.w.selector(),
		PublishNotReadyAddresses: s.w.surge == 0}
	if s.hasFixedAddress() { // a stored headless Service cannot get an address, but it can become an alias
		spec = corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName,
			ExternalName: join(s.w.name, "vip") + "." + s.t.out.Namespace + ".svc.cluster.local"}
	}
	s.t.add(at, s.title(), named(&corev1.Service{Spec: spec}, "v1", "Service", label(name)))
	if !spec.PublishNotReadyAddresses && s.pod.Hostname == "" && len(s.mentions(name)) > 0 {
		s.pod.Hostname = label(name) // the pod finds itself in /etc/hosts before it is ready
	}
	// The cluster's DNS reads an underscore as a dash.
	if label(name) == strings.ReplaceAll(strings.ToLower(name), "_", "-") {
		return
	}
	at.note("the name %s is not a DNS label, so in the cluster it is %s", name, label(name))
	for _, client := range s.t.services {
		for _, use := range client.mentions(name) {
			use.noteAbout(risky, name+" (write "+label(name)+")", "these hosts are looked up outside the cluster instead of reaching a service: %s")
		}
	}
}

// dockerAddresses points out the addresses that only Docker provides.
func (s *service) dockerAddresses() {
	const dockerHost = "host.docker.internal"
	for _, t := range s.texts {
		if strings.Contains(t.value, "127.0.0.11") {
			t.at.noteAbout(risky, s.Name, "Docker's resolver 127.0.0.11 does not exist in the pods of %s: use kube-dns.kube-system.svc.cluster.local instead, "+
				"and write the names that it looks up as NAME."+s.t.out.Namespace+".svc.cluster.local")
		}
		if strings.Contains(t.value, dockerHost) && s.ExtraHosts[dockerHost] == nil {
			s.noteNoDockerHost(t.at, dockerHost)
		}
	}
}

func (s *service) noteNoDockerHost(at key, name string) {
	at.noteAbout(risky, name+" in "+s.Name, "pods have no Docker host, so these names do not resolve: %s; "+
		"give each the IP address of a machine under extra_hosts")
}

// resolver sets the pod's own name, its /etc/hosts and its /etc/resolv.conf.
func (s *service) resolver() {
	s.hostname()
	for _, host := range sorted(s.ExtraHosts) {
		at := s.at("extra_hosts").item(host)
		name := strings.ToLower(host)
		// An invalid name makes Load fail in the end. Continue, to check its addresses too.
		at.valid(name, validation.IsDNS1123Subdomain, "write a DNS name")
		for _, text := range s.ExtraHosts[host] {
			address, err := netip.ParseAddr(text)
			switch {
			case text == "host-gateway":
				s.noteNoDockerHost(at, name)
			case err != nil:
				at.reject("%.80q is not an IP address: correct it", text)
			default:
				s.addHost(address.String(), name)
			}
		}
	}
	if len(s.DNS) > 0 {
		s.at("dns").noteIgnored("pods need cluster DNS to resolve service names; set upstream DNS servers in the ConfigMap holt-dns")
	}
	config := corev1.PodDNSConfig{Searches: s.DNSSearch}
	for _, option := range s.DNSOpts {
		name, value, _ := strings.Cut(option, ":")
		config.Options = append(config.Options, corev1.PodDNSConfigOption{Name: name, Value: unlessZero(value)})
	}
	s.pod.DNSConfig = unlessZero(config)
}

func (s *service) hostname() {
	full := strings.ToLower(strings.TrimSuffix(s.Hostname+"."+s.DomainName, "."))
	switch {
	case full == "":
	case s.Hostname == "":
		s.at("domainname").noteIgnored("the service has no hostname")
	case s.NetworkMode == "host":
		s.at("hostname").note("the container gets its node's hostname, because it uses the node's network")
	case !strings.Contains(full, "."):
		s.pod.Hostname = label(full)
	case s.at("hostname").valid(full, validation.IsDNS1123Subdomain, "write a DNS name"):
		s.pod.HostnameOverride = &full
	}
}

// addHost keeps one entry for each address, as server-side apply requires.
func (s *service) addHost(address, name string) {
	if i := slices.IndexFunc(s.pod.HostAliases, func(a corev1.HostAlias) bool { return a.IP == address }); i >= 0 {
		s.pod.HostAliases[i].Hostnames = append(s.pod.HostAliases[i].Hostnames, name)
	} else {
		s.pod.HostAliases = append(s.pod.HostAliases, corev1.HostAlias{IP: address, Hostnames: []string{name}})
	}
}
