package rbac

import (
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/server/auth"
)

// all is what a rule says for everything: every verb, group, resource or path.
const all = "*"

// allows reports whether a rule allows a request.
func allows(rule *rbacv1.PolicyRule, a auth.Attributes) bool {
	if !matches(rule.Verbs, a.Verb) {
		return false
	}
	if !a.ResourceRequest {
		return slices.ContainsFunc(rule.NonResourceURLs, func(url string) bool { return coversURL(url, a.Path) })
	}
	resource := a.Resource
	if a.Subresource != "" {
		resource += "/" + a.Subresource
	}
	return matches(rule.APIGroups, a.Group) && matchesResource(rule.Resources, resource) &&
		(len(rule.ResourceNames) == 0 || slices.Contains(rule.ResourceNames, a.Name))
}

func matches(list []string, value string) bool {
	return slices.Contains(list, all) || slices.Contains(list, value)
}

// matchesResource knows "pods", "pods/log" and, for one subresource of everything, "*/scale".
func matchesResource(list []string, resource string) bool {
	if matches(list, resource) {
		return true
	}
	_, sub, ok := strings.Cut(resource, "/")
	return ok && slices.Contains(list, "*/"+sub)
}

// coversURL reports whether a path of a rule, which may end in a star, covers another path or such a pattern.
func coversURL(rule, url string) bool {
	return rule == url || rule == all ||
		strings.HasSuffix(rule, all) && strings.HasPrefix(url, strings.TrimRight(rule, all))
}

// Missing returns what of wanted the rules in held do not allow, as rules for one verb of one thing each.
func Missing(held, wanted []rbacv1.PolicyRule) []rbacv1.PolicyRule {
	var missing []rbacv1.PolicyRule
	for _, rule := range wanted {
		for _, one := range atoms(rule) {
			if !slices.ContainsFunc(held, func(h rbacv1.PolicyRule) bool { return covers(&h, &one) }) {
				missing = append(missing, one)
			}
		}
	}
	return missing
}

// atoms splits a rule into rules that have one value in every field that they use.
func atoms(rule rbacv1.PolicyRule) []rbacv1.PolicyRule {
	var out []rbacv1.PolicyRule
	for _, group := range rule.APIGroups {
		for _, resource := range rule.Resources {
			for _, verb := range rule.Verbs {
				one := rbacv1.PolicyRule{APIGroups: []string{group}, Resources: []string{resource}, Verbs: []string{verb}}
				if len(rule.ResourceNames) == 0 {
					out = append(out, one)
				}
				for _, name := range rule.ResourceNames {
					named := one
					named.ResourceNames = []string{name}
					out = append(out, named)
				}
			}
		}
	}
	for _, url := range rule.NonResourceURLs {
		for _, verb := range rule.Verbs {
			out = append(out, rbacv1.PolicyRule{NonResourceURLs: []string{url}, Verbs: []string{verb}})
		}
	}
	return out
}

// covers reports whether a rule allows all that one does, which comes from atoms. A star is covered by a star alone.
func covers(rule, one *rbacv1.PolicyRule) bool {
	if !matches(rule.Verbs, one.Verbs[0]) {
		return false
	}
	if len(one.NonResourceURLs) > 0 {
		return slices.ContainsFunc(rule.NonResourceURLs, func(url string) bool { return coversURL(url, one.NonResourceURLs[0]) })
	}
	return matches(rule.APIGroups, one.APIGroups[0]) && matchesResource(rule.Resources, one.Resources[0]) &&
		(len(rule.ResourceNames) == 0 || len(one.ResourceNames) == 1 && slices.Contains(rule.ResourceNames, one.ResourceNames[0]))
}

// Describe words rules that come from Missing for an error message, one in a line: what differs in verbs alone is one.
func Describe(rules []rbacv1.PolicyRule) string {
	verbs := map[string][]string{}
	for _, r := range rules {
		thing := ""
		for _, part := range []struct {
			name   string
			values []string
		}{{"APIGroups", r.APIGroups}, {"Resources", r.Resources}, {"NonResourceURLs", r.NonResourceURLs}, {"ResourceNames", r.ResourceNames}} {
			if len(part.values) > 0 {
				thing += fmt.Sprintf("%s:%q, ", part.name, part.values)
			}
		}
		if len(r.NonResourceURLs) > 0 { // Kubernetes joins the verbs of resources alone
			thing += fmt.Sprintf("Verbs:%q", r.Verbs)
			verbs[thing] = nil
			continue
		}
		verbs[thing] = append(verbs[thing], r.Verbs...)
	}
	var lines []string
	for thing, of := range verbs {
		if of != nil {
			thing += fmt.Sprintf("Verbs:%q", of)
		}
		lines = append(lines, "{"+thing+"}")
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
