package ingress

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/routing"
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

// checkAliases warns about an alias that bypasses the access rules of another Ingress for the same host. In ingress-nginx an alias
// covers the whole host, so a migrated Ingress for /admin does not repeat it, and its requests would reach the Ingress for /.
func (m *mergedHost) checkAliases(host string) {
	var guarded []*site
	for _, s := range m.sites {
		if s.routes(host) && s.restrictsAccess() {
			guarded = append(guarded, s)
		}
	}
	if len(guarded) == 0 {
		return
	}
	lacking := map[string]*site{} // by alias, the oldest guarded site without it, or nil
	for _, s := range m.sites {
		for _, alias := range slices.Sorted(maps.Keys(s.aliases)) {
			if s.aliases[alias] != host {
				break // all aliases of a site have the same host
			}
			other, known := lacking[alias]
			if !known {
				other = firstWithout(guarded, alias)
				lacking[alias] = other
			}
			if other == nil || other.ingress.Namespace != s.ingress.Namespace {
				continue
			}
			m.problem(s, Problem{
				Reason: AliasUnprotected,
				Cause:  fmt.Sprintf("the access rules of the Ingress %s apply to %s, but not to its alias %s", other.ingress.Name, host, alias),
				Next:   "put the same server-alias annotation on that Ingress",
			})
			break
		}
	}
}

// firstWithout returns the first site that has no rule for the host, or nil.
func firstWithout(sites []*site, host string) *site {
	for _, s := range sites {
		if !s.routes(host) {
			return s
		}
	}
	return nil
}

// restrictsAccess reports whether the site's annotations can keep a request from its backend.
func (s *site) restrictsAccess() bool {
	hasSourceRanges := len(s.template.AllowSources) > 0 || len(s.template.DenySources) > 0
	authenticates := s.template.BasicAuth != nil || s.template.ExternalAuth != nil || s.clientAuth != nil
	snippetAnswers := slices.ContainsFunc(s.template.Snippets, func(block *routing.Snippet) bool { return len(block.Steps) > 0 })
	return hasSourceRanges || authenticates || snippetAnswers || s.server.guards() || s.notes.closed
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
