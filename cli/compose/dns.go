package compose

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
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

// hasAddressRules reports whether the project gets addresses that forward all ports, and named container ports. A project that has
// them keeps them when an old node appears, because its programs would otherwise be left with addresses that no longer exist.
func (t *translation) hasAddressRules() bool {
	return !t.cluster.LacksRules || slices.ContainsFunc(t.cluster.Services, serviceproxy.ForwardsAllPorts)
}

func (s *service) keepsRunning() bool { return s.w.kind == deployment || s.w.kind == daemonSet }

func (s *service) asksForStableAddress() bool { return s.Deploy.EndpointMode == "vip" || s.sleeps() }

// hasStableAddress reports whether the service's names resolve to a cluster IP instead of its pods' addresses. A task or a service in
// its node's network must ask for one: the first has no lasting clients, and the second is reached only on its listed ports.
func (s *service) hasStableAddress() bool {
	isDefault := s.Deploy.EndpointMode == "" && s.keepsRunning() && !s.pod.HostNetwork && s.t.hasAddressRules()
	return isDefault || s.asksForStableAddress()
}

// isReachableEarly reports whether the service's names lead to pods that are not ready. The members of a database cluster must find
// each other in order to become ready. The clients of a service that sleeps, scales or has rolling updates must get only ready pods.
func (s *service) isReachableEarly() bool { return s.w.surge == 0 && !s.sleeps() && !s.autoscales() }

// ownName makes the service's name resolve. It does so even after rejecting the endpoint mode, which makes Load fail in
// the end.
func (s *service) ownName() {
	at := s.at("deploy", "endpoint_mode")
	if !slices.Contains([]string{"", "dnsrr", "vip"}, s.Deploy.EndpointMode) {
		at.reject("unknown mode: use \"vip\" or \"dnsrr\"")
	}
	if s.asksForStableAddress() && s.pod.HostNetwork && len(s.listens) == 0 {
		at.reject("a stable address reaches a service in its node's network only on its listed ports: list them under \"expose\"")
	}
	if s.hasStableAddress() {
		s.addStableAddress(at)
	}
	s.addOwnName(s.key, s.Name)
	s.keepBackends()
}

// addStableAddress adds the Service for which the names are aliases. It lists the known ports for the sake of SCTP, Ingresses
// and kubectl port-forward.
func (s *service) addStableAddress(at key) {
	address := s.addService(at, "vip", corev1.ServiceSpec{Ports: s.listens})
	switch {
	case s.t.hasAddressRules():
		metav1.SetMetaDataAnnotation(&address.ObjectMeta, serviceproxy.AllPortsAnnotation, "true")
		address.Spec.PublishNotReadyAddresses = s.isReachableEarly()
		if s.t.cluster.LacksRules {
			s.noteAbout(risky, s.Name, "pods on the nodes of an older release reach only the listed ports of %s: upgrade or remove those nodes")
		}
	case len(s.listens) == 0:
		if s.sleeps() {
			at = s.at(extension, sleepKey)
		}
		at.reject("a server or node of an older release forwards only listed ports: finish the upgrade, or list the ports under \"expose\"")
	}
}

// keepBackends leaves a proxy the list that v0.4.0 has given it, until the project gets stable addresses. A leader of that release
// would otherwise rebalance the pods whose addresses the proxy holds.
func (s *service) keepBackends() {
	var live metav1.ObjectMeta
	if d := findByName(s.t.cluster.Deployments, s.w.name); d != nil {
		live = d.ObjectMeta
	} else if d := findByName(s.t.cluster.DaemonSets, s.w.name); d != nil {
		live = d.ObjectMeta
	}
	if backends := live.Annotations[BackendsAnnotation]; backends != "" && !s.t.hasAddressRules() {
		s.w.annotations[BackendsAnnotation] = backends
	}
}

func (s *service) aliases() {
	s.addOwnName(s.at("container_name"), s.ContainerName)
	origin := s.t.origins["Service "+label(s.Hostname)]
	takenByOther := origin != "" && origin != s.title()
	if strings.Contains(s.Hostname, ".") || takenByOther {
		s.at("hostname").note("this hostname resolves only inside the container: other services reach it as %s", s.w.name)
	} else {
		s.addOwnName(s.at("hostname"), s.Hostname)
	}
	for _, name := range sorted(s.Networks) {
		network := valueOf(s.Networks[name])
		at := s.at("networks", name)
		for _, alias := range network.Aliases {
			s.addOwnName(at.at("aliases").item(alias), alias)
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

// addOwnName adds a name that the service knows itself by. Inside its pods, that resolves to the pod's own address.
func (s *service) addOwnName(at key, name string) {
	s.addName(at, name)
	if name == "" || !s.hasStableAddress() || !s.keepsRunning() || !s.t.hasAddressRules() {
		return
	}
	names := append(composepod.OwnNames(s.w.template.Annotations), name, label(name))
	slices.Sort(names)
	s.w.template.Annotations[composepod.OwnNamesAnnotation] = strings.Join(slices.Compact(names), " ")
}

// addName lets a name lead to the service's pods, on every port.
func (s *service) addName(at key, name string) {
	if name == "" {
		return
	}
	spec := corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP, ClusterIP: corev1.ClusterIPNone, Selector: s.w.selector(),
		PublishNotReadyAddresses: s.isReachableEarly()}
	if s.hasStableAddress() { // a stored headless Service cannot get an address, but it can become an alias
		spec = corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName,
			ExternalName: join(s.w.name, "vip") + "." + s.t.out.Namespace + ".svc.cluster.local"}
	}
	s.t.add(at, s.title(), named(&corev1.Service{Spec: spec}, "v1", "Service", label(name)))
	// The hostname lets a pod without OwnNamesAnnotation find itself before it is ready. The others keep it, because some programs
	// store their data under their hostname.
	mayNotFindItself := !s.isReachableEarly() || s.asksForStableAddress()
	if mayNotFindItself && s.pod.Hostname == "" && len(s.mentions(name)) > 0 {
		s.pod.Hostname = label(name)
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
