package audit

import (
	"fmt"
	"os"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/yamlfile"
	"github.com/holt-project/holt/server/auth"
)

// Policy says what is recorded (audit.k8s.io/v1). The first rule that matches a request applies. A request that matches
// no rule is not recorded.
type Policy struct {
	metav1.TypeMeta   `json:",inline"`
	Metadata          metav1.ObjectMeta `json:"metadata,omitempty"`
	Rules             []Rule            `json:"rules"`
	OmitStages        []Stage           `json:"omitStages,omitempty"`
	OmitManagedFields bool              `json:"omitManagedFields,omitempty"`
}

// Rule is one rule of a policy. Empty lists match everything; resources and non-resource URLs exclude each other.
type Rule struct {
	Level             Level            `json:"level"`
	Users             []string         `json:"users,omitempty"`
	UserGroups        []string         `json:"userGroups,omitempty"`
	Verbs             []string         `json:"verbs,omitempty"`
	Resources         []GroupResources `json:"resources,omitempty"`
	Namespaces        []string         `json:"namespaces,omitempty"`
	NonResourceURLs   []string         `json:"nonResourceURLs,omitempty"`
	OmitStages        []Stage          `json:"omitStages,omitempty"`
	OmitManagedFields *bool            `json:"omitManagedFields,omitempty"`
}

// GroupResources are resources of one group: "pods", "pods/log", "pods/*", "*/scale" or "*". An empty list matches all.
type GroupResources struct {
	Group         string   `json:"group,omitempty"`
	Resources     []string `json:"resources,omitempty"`
	ResourceNames []string `json:"resourceNames,omitempty"`
}

// Decision is what the policy says about one request.
type Decision struct {
	Level Level
	// Omit are the stages that have no event.
	Omit []Stage
	// OmitManagedFields removes managedFields from the recorded objects.
	OmitManagedFields bool
}

// Records reports whether the stage has an event.
func (d Decision) Records(s Stage) bool {
	return d.Level.Includes(Metadata) && !slices.Contains(d.Omit, s)
}

// Default records every request once, when it is answered, without any content.
func Default() *Policy {
	return &Policy{Rules: []Rule{{Level: Metadata}}, OmitStages: []Stage{RequestReceived}}
}

// Load reads a policy file, YAML or JSON.
func Load(path string) (*Policy, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("audit policy: %w", err)
	}
	p, err := Parse(data)
	if err != nil {
		return nil, fmt.Errorf("audit policy %s: %w", path, err)
	}
	return p, nil
}

// Parse reads and checks a policy. After an error, the returned policy must be ignored.
func Parse(data []byte) (*Policy, error) {
	var p Policy
	if err := yamlfile.Unmarshal(data, &p); err != nil {
		return nil, err
	}
	if p.APIVersion != apiVersion || p.Kind != kindPolicy {
		return nil, fmt.Errorf("found kind %q with apiVersion %q; expected kind %s with apiVersion %s", p.Kind, p.APIVersion, kindPolicy, apiVersion)
	}
	return &p, p.validate()
}

// Decide says how a request is recorded.
func (p *Policy) Decide(a auth.Attributes) Decision {
	for _, r := range p.Rules {
		if !r.matches(a) {
			continue
		}
		d := Decision{Level: r.Level, Omit: p.OmitStages, OmitManagedFields: p.OmitManagedFields}
		if len(r.OmitStages) > 0 {
			d.Omit = slices.Concat(p.OmitStages, r.OmitStages)
		}
		if r.OmitManagedFields != nil {
			d.OmitManagedFields = *r.OmitManagedFields
		}
		return d
	}
	return Decision{Level: None}
}

func (r Rule) matches(a auth.Attributes) bool {
	switch {
	case len(r.Users) > 0 && !slices.Contains(r.Users, a.User.Name),
		len(r.UserGroups) > 0 && !slices.ContainsFunc(r.UserGroups, a.User.In),
		len(r.Verbs) > 0 && !slices.Contains(r.Verbs, a.Verb):
		return false
	case len(r.Namespaces) > 0 || len(r.Resources) > 0:
		return a.ResourceRequest && r.matchesResource(a)
	case len(r.NonResourceURLs) > 0:
		return !a.ResourceRequest && slices.ContainsFunc(r.NonResourceURLs, func(u string) bool { return matchesURL(u, a.Path) })
	}
	return true
}

func (r Rule) matchesResource(a auth.Attributes) bool {
	if len(r.Namespaces) > 0 && !slices.Contains(r.Namespaces, a.Namespace) { // a cluster-wide request has the namespace ""
		return false
	}
	return len(r.Resources) == 0 || slices.ContainsFunc(r.Resources, func(g GroupResources) bool { return g.matches(a) })
}

func (g GroupResources) matches(a auth.Attributes) bool {
	if g.Group != a.Group {
		return false
	}
	if len(g.ResourceNames) > 0 && !slices.Contains(g.ResourceNames, a.Name) {
		return false
	}
	return len(g.Resources) == 0 || slices.ContainsFunc(g.Resources, func(r string) bool { return matchesResource(r, a) })
}

func matchesResource(pattern string, a auth.Attributes) bool {
	full := a.Resource
	if a.Subresource != "" {
		full += "/" + a.Subresource
	}
	if pattern == "*" || pattern == full {
		return true
	}
	resource, sub, _ := strings.Cut(pattern, "/")
	anySubresource := sub == "*" && resource == a.Resource
	anyResource := resource == "*" && sub != "" && sub == a.Subresource
	return anySubresource || anyResource
}

func matchesURL(pattern, path string) bool {
	if prefix, wildcard := strings.CutSuffix(pattern, "*"); wildcard {
		return strings.HasPrefix(path, prefix)
	}
	return pattern == path
}
