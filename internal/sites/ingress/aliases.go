package ingress

import (
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	aliasAnnotation = nginxPrefix + "server-alias"
	wwwAnnotation   = nginxPrefix + "from-to-www-redirect"
	// maxAliases bounds the table, in which each alias repeats all paths of its host.
	maxAliases = 100
)

// aliases maps each name in the server-alias annotation to the host of the first rule.
func aliases(in *networkingv1.Ingress) map[string]string {
	if in.Annotations[aliasAnnotation] == "" || len(in.Spec.Rules) == 0 {
		return nil
	}
	names := map[string]string{}
	routed := routedHosts(in)
	all := list(in.Annotations[aliasAnnotation])
	for _, alias := range all[:min(len(all), maxAliases)] {
		if isHostName(alias) && !routed[alias] {
			names[alias] = in.Spec.Rules[0].Host
		}
	}
	return names
}

// wwwRedirects maps each host's other form, with or without "www.", to the host.
func wwwRedirects(in *networkingv1.Ingress) map[string]string {
	enabled, _ := strconv.ParseBool(strings.TrimSpace(in.Annotations[wwwAnnotation])) // readTraffic reports an invalid value
	if !enabled {
		return nil
	}
	names := map[string]string{}
	routed := routedHosts(in)
	for _, rule := range in.Spec.Rules {
		other, cut := strings.CutPrefix(rule.Host, "www.")
		if !cut {
			other = "www." + rule.Host
		}
		if isExact(rule.Host) && !routed[other] {
			names[other] = rule.Host
		}
	}
	return names
}

func routedHosts(in *networkingv1.Ingress) map[string]bool {
	hosts := make(map[string]bool, len(in.Spec.Rules))
	for _, rule := range in.Spec.Rules {
		hosts[rule.Host] = true
	}
	return hosts
}

func isHostName(text string) bool { return len(validation.IsDNS1123Subdomain(text)) == 0 }

func isExact(host string) bool { return host != "" && host[0] != '*' }
