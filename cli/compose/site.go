package compose

import (
	"fmt"
	"math"
	"net"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/ports"
)

// sitePortName lets old and new pods serve the site at different ports during a rollout.
const sitePortName = "site"

// site translates x-holt. The Ingress names a Secret that does not exist, so the cluster orders a certificate.
func (s *service) site() {
	at := s.at(extension)
	given := settings(at, s.Extensions, "host", "port")
	if given == nil {
		return
	}
	// A rejected host makes Load fail in the end. Continue, to check the port too.
	host := strings.ToLower(strings.TrimSuffix(given["host"], "."))
	if len(validation.IsDNS1123Subdomain(strings.TrimPrefix(host, "*."))) > 0 || net.ParseIP(host) != nil {
		at.at("host").reject("%.80q is not a DNS name: write one such as shop.example.com, without https://, a port or a path", host)
	} else if other := s.t.hosts[host]; other != "" {
		at.at("host").reject("the service %s already uses this host: give each service its own host", other)
	}
	s.t.hosts[host] = s.Name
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
	backend := s.addService(at, "site", corev1.ServiceSpec{Ports: []corev1.ServicePort{
		{Name: "http", Port: ports.HTTP, Protocol: corev1.ProtocolTCP, TargetPort: intstr.FromString(sitePortName)}}})
	s.t.add(at, at.title(), named(ingress(host, backend, join(s.w.name, "tls")), "networking.k8s.io/v1", "Ingress", s.w.name))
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

func ingress(host, backend, secret string) *networkingv1.Ingress {
	path := networkingv1.HTTPIngressPath{Path: "/", PathType: new(networkingv1.PathTypePrefix)}
	path.Backend.Service = &networkingv1.IngressServiceBackend{Name: backend, Port: networkingv1.ServiceBackendPort{Number: ports.HTTP}}
	rule := networkingv1.IngressRule{Host: host}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{path}}
	return &networkingv1.Ingress{Spec: networkingv1.IngressSpec{IngressClassName: new("holt"), Rules: []networkingv1.IngressRule{rule},
		TLS: []networkingv1.IngressTLS{{Hosts: []string{host}, SecretName: secret}}}}
}
