package compose

import (
	"fmt"
	"math"
	"net"
	"path"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

// sitePortName lets old and new pods serve the site at different ports during a rollout.
const sitePortName = "site"

var plainPath = regexp.MustCompile(`^/[\w./~@-]*$`)

// site translates the hosts and paths in x-holt.
func (s *service) site() {
	at := s.at(extension)
	given := s.settings
	isAboutSite := given["host"] != "" || given["path"] != "" || given["port"] != ""
	isAboutOthers := given["image_volumes"] != "" || given[dataSetting] != "" || s.sleeps() || s.autoscales() ||
		s.isScheduled() || given[timeZoneKey] != ""
	if given == nil || isAboutOthers && !isAboutSite {
		return
	}
	// A rejected host or path makes Load fail in the end. Continue, to check the port too.
	for _, host := range settingList(s.Extensions, "host", "") {
		for _, prefix := range settingList(s.Extensions, "path", "/") {
			s.addRoute(strings.ToLower(strings.TrimSuffix(host, ".")), prefix)
		}
	}
	rejectAccessLabels(s.at("labels"), s.Labels)
	rejectAccessLabels(s.at("deploy", "labels"), s.Deploy.Labels)
	if given["port"] == "" {
		given["port"] = s.onlyPort()
	}
	var ok bool
	s.sitePort, ok = number(given["port"], math.MaxUint16)
	if !ok {
		at.at("port").reject("the container's HTTP port is required: write a number, such as \"port: 8080\"")
		return
	}
	s.listen(at, types.ServicePortConfig{Target: uint32(s.sitePort)})
	s.container.Ports = []corev1.ContainerPort{{Name: sitePortName, ContainerPort: s.sitePort, Protocol: corev1.ProtocolTCP}}
	s.addService(at, "site", corev1.ServiceSpec{Ports: []corev1.ServicePort{
		{Name: "http", Port: ports.HTTP, Protocol: corev1.ProtocolTCP, TargetPort: intstr.FromString(sitePortName)}}})
}

// accessLabel matches the labels with which Traefik and Caddy can restrict access to a service.
var accessLabel = regexp.MustCompile(`(?i)^(traefik\..*\.middlewares$|caddy(_\d+)?\..*(basic_?auth|forward_auth|remote_ip|client_ip))`)

// rejectAccessLabels keeps a service from being published without the protection that another proxy gave it.
func rejectAccessLabels(at key, labels types.Labels) {
	for _, name := range sorted(labels) {
		if accessLabel.MatchString(name) {
			at.item(name).reject("%.80s may restrict access, but %s would publish the service to everyone: remove the label if that "+
				"is what you want, or remove host and write an Ingress with access rules", name, extension)
		}
	}
}

func (s *service) addRoute(host, prefix string) {
	at := s.at(extension)
	cleaned := path.Clean(prefix)
	if !plainPath.MatchString(prefix) || strings.Contains(prefix, "..") {
		at.at("path").reject("%.80q is not a path: write a prefix such as /api, without wildcards", prefix)
	}
	switch other := s.t.sites[host][cleaned]; {
	case len(validation.IsDNS1123Subdomain(strings.TrimPrefix(host, "*."))) > 0 || net.ParseIP(host) != nil:
		at.at("host").reject("%.80q is not a DNS name: write one such as shop.example.com, without https://, a port or a path", host)
	case other != nil && other != s:
		at.at("host").reject("the service %s already uses this host: give each service its own host or path", other.Name)
	}
	if s.t.sites[host] == nil {
		s.t.sites[host] = map[string]*service{}
	}
	s.t.sites[host][cleaned] = s
}

func (s *service) onlyPort() string {
	switch {
	case len(s.Ports)+len(s.Expose) != 1:
		return ""
	case len(s.Ports) == 1:
		return fmt.Sprint(s.Ports[0].Target)
	}
	return strings.TrimSuffix(s.Expose[0], "/tcp")
}

// ingresses puts all paths of a host into the Ingress of the service that has the shortest one, so that the host gets a single
// certificate. An Ingress names a Secret that does not exist, so the cluster orders that certificate.
func (t *translation) ingresses() {
	hostsOf := map[*service][]string{}
	for _, host := range sorted(t.sites) {
		owner := t.sites[host][sorted(t.sites[host])[0]]
		hostsOf[owner] = append(hostsOf[owner], host)
	}
	for _, s := range t.services {
		if hostsOf[s] == nil {
			continue
		}
		spec := networkingv1.IngressSpec{IngressClassName: new("holt"),
			TLS: []networkingv1.IngressTLS{{Hosts: hostsOf[s], SecretName: join(s.w.name, "tls")}}}
		for _, host := range hostsOf[s] {
			spec.Rules = append(spec.Rules, t.ingressRule(host))
		}
		at := s.at(extension)
		t.add(at, at.title(), named(&networkingv1.Ingress{Spec: spec}, "networking.k8s.io/v1", "Ingress", s.w.name))
	}
}

func (t *translation) ingressRule(host string) networkingv1.IngressRule {
	rule := networkingv1.IngressRule{Host: host}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{}
	for _, prefix := range sorted(t.sites[host]) {
		p := networkingv1.HTTPIngressPath{Path: prefix, PathType: new(networkingv1.PathTypePrefix)}
		backend := join(t.sites[host][prefix].w.name, "site")
		p.Backend.Service = &networkingv1.IngressServiceBackend{Name: backend, Port: networkingv1.ServiceBackendPort{Number: ports.HTTP}}
		rule.HTTP.Paths = append(rule.HTTP.Paths, p)
	}
	return rule
}
