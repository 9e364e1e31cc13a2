package rbac

import (
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/server/auth"
)

// all is the wildcard that matches every verb, group, resource or path.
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

// matchesResource supports the forms "pods" and "pods/log", and "*/scale" for one subresource of all resources.
func matchesResource(list []string, resource string) bool {
	if matches(list, resource) {
		return true
	}
	_, sub, ok := strings.Cut(resource, "/")
	return ok && slices.Contains(list, "*/"+sub)
}

// coversURL reports whether a path of a rule, which may end in a star, covers another path or such a pattern.
func coversURL(rule, url string) bool {
	if rule == url || rule == all {
		return true
	}
	return strings.HasSuffix(rule, all) && strings.HasPrefix(url, strings.TrimRight(rule, all))
}

// Missing returns the parts of wanted that held does not allow. Each returned rule has a single verb and a single target.
func Missing(held, wanted []rbacv1.PolicyRule) []rbacv1.PolicyRule {
	var missing []rbacv1.PolicyRule
	for _, rule := range wanted {
		for _, atom := range atoms(rule) {
			if !slices.ContainsFunc(held, func(h rbacv1.PolicyRule) bool { return covers(&h, &atom) }) {
				missing = append(missing, atom)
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
				atom := rbacv1.PolicyRule{APIGroups: []string{group}, Resources: []string{resource}, Verbs: []string{verb}}
				if len(rule.ResourceNames) == 0 {
					out = append(out, atom)
				}
				for _, name := range rule.ResourceNames {
					named := atom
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

// covers reports whether rule allows everything that atom does, where atom is a result of atoms. Only a wildcard covers a
// wildcard.
func covers(rule, atom *rbacv1.PolicyRule) bool {
	if !matches(rule.Verbs, atom.Verbs[0]) {
		return false
	}
	if len(atom.NonResourceURLs) > 0 {
		return slices.ContainsFunc(rule.NonResourceURLs, func(url string) bool { return coversURL(url, atom.NonResourceURLs[0]) })
	}
	if !matches(rule.APIGroups, atom.APIGroups[0]) || !matchesResource(rule.Resources, atom.Resources[0]) {
		return false
	}
	if len(rule.ResourceNames) == 0 {
		return true
	}
	return len(atom.ResourceNames) == 1 && slices.Contains(rule.ResourceNames, atom.ResourceNames[0])
}

// Describe formats the result of Missing for an error message, with one rule per line. It merges rules that differ only in
// their verbs.
func Describe(rules []rbacv1.PolicyRule) string {
	verbs := map[string][]string{}
	for _, r := range rules {
		target := ""
		for _, part := range []struct {
			name   string
			values []string
		}{{"APIGroups", r.APIGroups}, {"Resources", r.Resources}, {"NonResourceURLs", r.NonResourceURLs}, {"ResourceNames", r.ResourceNames}} {
			if len(part.values) > 0 {
				target += fmt.Sprintf("%s:%q, ", part.name, part.values)
			}
		}
		if len(r.NonResourceURLs) > 0 { // Kubernetes merges verbs only for resources
			target += fmt.Sprintf("Verbs:%q", r.Verbs)
			verbs[target] = nil
			continue
		}
		verbs[target] = append(verbs[target], r.Verbs...)
	}
	var lines []string
	for target, targetVerbs := range verbs {
		if targetVerbs != nil {
			target += fmt.Sprintf("Verbs:%q", targetVerbs)
		}
		lines = append(lines, "{"+target+"}")
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
