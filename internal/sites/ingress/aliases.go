package ingress

import (
	"cmp"
	"slices"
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

// aliases maps further names to the host of the first rule.
func aliases(in *networkingv1.Ingress) map[string]string {
	if in.Annotations[aliasAnnotation] == "" || len(in.Spec.Rules) == 0 {
		return nil
	}
	names := map[string]string{}
	all := list(in.Annotations[aliasAnnotation])
	for _, alias := range all[:min(len(all), maxAliases)] {
		if isHostName(alias) && !hasRule(in, alias) {
			names[alias] = in.Spec.Rules[0].Host
		}
	}
	return names
}

// wwwRedirects maps each host's other form, with or without "www.", to the host.
func wwwRedirects(in *networkingv1.Ingress) map[string]string {
	if on, _ := strconv.ParseBool(cmp.Or(strings.TrimSpace(in.Annotations[wwwAnnotation]), "false")); !on { // readTraffic reports a bad value
		return nil
	}
	names := map[string]string{}
	for _, rule := range in.Spec.Rules {
		other, cut := strings.CutPrefix(rule.Host, "www.")
		if !cut {
			other = "www." + rule.Host
		}
		if isExact(rule.Host) && !hasRule(in, other) {
			names[other] = rule.Host
		}
	}
	return names
}

func hasRule(in *networkingv1.Ingress, host string) bool {
	return slices.ContainsFunc(in.Spec.Rules, func(r networkingv1.IngressRule) bool { return r.Host == host })
}

func isHostName(text string) bool { return len(validation.IsDNS1123Subdomain(text)) == 0 }

func isExact(host string) bool { return host != "" && host[0] != '*' }
