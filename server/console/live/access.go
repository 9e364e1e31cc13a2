package live

import (
	"context"
	"slices"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// rightsInterval is the shortest time between two checks of a viewer's rights.
const rightsInterval = time.Second

// rightsResources decide what a user may list, and where.
var rightsResources = [...]string{"namespaces", "roles." + rbacv1.GroupName, "rolebindings." + rbacv1.GroupName,
	"clusterroles." + rbacv1.GroupName, "clusterrolebindings." + rbacv1.GroupName}

// access has the rights of one stream. An answer stays the same until refresh reports a change.
type access struct {
	ctx   context.Context
	cfg   *Config
	user  auth.User
	scope string // a namespace, or "" for all

	ask     rights.May
	answers map[fsm.Key]bool
	stamps  [len(rightsResources)]fsm.Stamp
	checked time.Time

	namespaces, forbidden []string
}

// may is a rights.May for the verb list.
func (a *access) may(_ string, collection fsm.Key) bool {
	allowed, known := a.answers[collection]
	if !known {
		allowed = a.lists(collection.Resource, collection.Namespace)
		a.answers[collection] = allowed
	}
	return allowed
}

func (a *access) lists(resource, namespace string) bool {
	return a.ask.List(resource, "") || a.ask.List(resource, namespace)
}

// refresh reports whether an earlier answer has changed. Its first call reports true.
func (a *access) refresh(now time.Time) (changed bool) {
	if now.Sub(a.checked) < rightsInterval {
		return false
	}
	v := a.cfg.Store.View()
	before := a.stamps
	for i, resource := range rightsResources {
		a.stamps[i] = v.Stamp(resource)
	}
	changed = a.ask == nil
	if !changed && a.stamps == before {
		return false
	}
	a.ask = rights.Of(a.ctx, a.cfg.Authz, a.user)
	a.checked = now
	for collection, allowed := range a.answers {
		changed = changed || allowed != a.lists(collection.Resource, collection.Namespace)
	}
	if changed {
		a.answers = map[fsm.Key]bool{}
	}
	a.describe(v)
	return changed
}

// describe finds the user's namespaces and the forbidden sections.
func (a *access) describe(v fsm.View) {
	a.namespaces = []string{}
	a.forbidden = nil
	scope := []string{a.scope}
	workloads := appResources()
	for o := range v.List("namespaces", "") {
		if a.listsAny(workloads, o.Name) {
			a.namespaces = append(a.namespaces, o.Name)
		}
		if a.scope == "" {
			scope = append(scope, o.Name)
		}
	}
	check := func(s section, namespaces []string, resources ...string) {
		if !slices.ContainsFunc(namespaces, func(namespace string) bool { return a.listsAny(resources, namespace) }) {
			a.forbidden = append(a.forbidden, string(s))
		}
	}
	check(ofApps, scope, workloads...)
	check(ofPods, scope, pods)
	check(ofMachines, []string{""}, nodes)
	check(ofSites, scope, summary.RouteResources...)
	check(ofVolumes, scope, volumeutil.Claims)
	check(ofReport, []string{""}, everything.Resource)
}

func (a *access) listsAny(resources []string, namespace string) bool {
	return slices.ContainsFunc(resources, func(resource string) bool { return a.lists(resource, namespace) })
}

// visible returns the JSON that the user gets of an item, or nil. The item may be nil.
func (a *access) visible(it *item) []byte {
	if it == nil {
		return nil
	}
	outOfScope := a.scope != "" && it.namespace != "" && it.namespace != a.scope
	if outOfScope {
		return nil
	}
	return it.variants.pick(a.may)
}
