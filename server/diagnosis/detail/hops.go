package detail

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// addHop adds a hop once. It reports false if the list is full.
func (b *builder) addHop(list *[]Hop, hop Hop, what string) bool {
	if len(*list) == maxHops {
		b.out.Diagnosis.Unchecked = append(b.out.Diagnosis.Unchecked, fmt.Sprintf("more than %d %s", maxHops, what))
		return false
	}
	hop.Detail = plaintext.ShortLine(hop.Detail, holtapi.MaxDiagnosisText)
	if !slices.Contains(*list, hop) {
		*list = append(*list, hop)
	}
	return true
}

// follow adds the findings of a hop that keep accepts. It leaves out the findings about pods, which the workload has.
// It returns the hop's first error.
func (b *builder) follow(d holtapi.Diagnosis, keep func(holtapi.Finding) bool) string {
	d.Findings = slices.DeleteFunc(slices.Clone(d.Findings), func(f holtapi.Finding) bool {
		onlyLacksPods := f.OfPods && !b.health.Faulty()
		aboutPod := slices.ContainsFunc(f.Chain, func(link string) bool { return strings.HasPrefix(link, "pod/") })
		return !keep(f) || onlyLacksPods || aboutPod
	})
	summary.Follow(&b.out.Diagnosis, d)
	// A host leaves the errors of its Service to the next hop.
	return summary.FirstError(&d, func(f holtapi.Finding) bool {
		return !slices.ContainsFunc(b.out.Services, func(s Hop) bool { return s.Object == cmp.Or(f.Chain...) && s.Problem != "" })
	})
}

func anyFinding(holtapi.Finding) bool { return true }

// addServices returns the app's Services, even if the user may not list them.
func (b *builder) addServices() map[fsm.Key]bool {
	found := map[fsm.Key]bool{}
	selector := summary.NewSelector(b.View)
	adding := b.lists("services")
	for o := range b.View.List("services", b.app.Namespace) {
		if !slices.Contains(selector.Apps(o.Key), b.app.Key) {
			continue
		}
		found[o.Key] = true
		if !adding {
			continue
		}
		hop := Hop{
			Object:  diagnosis.Label(o.Key),
			Name:    o.Name,
			Detail:  typeAndPorts(o.Value.(*corev1.Service)),
			Problem: b.follow(b.Examine(b.ctx, o), anyFinding),
		}
		adding = b.addHop(&b.out.Services, hop, "Services")
	}
	return found
}

func typeAndPorts(s *corev1.Service) string {
	var all []string
	for _, p := range s.Spec.Ports {
		all = append(all, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
	}
	return string(s.Spec.Type) + " " + strings.Join(all, ", ")
}

func (b *builder) addHosts(services map[fsm.Key]bool) {
	if len(services) == 0 {
		return
	}
	examined := map[fsm.Key]*holtapi.Diagnosis{}
	for _, h := range summary.Hosts(b.cfg.Listeners(b.View)) {
		for _, p := range h.Paths {
			if !services[p.Service] || !b.readsRoute(p.Object) {
				continue
			}
			if examined[p.Object] == nil {
				o, _ := b.View.Get(p.Object)
				examined[p.Object] = new(b.Examine(b.ctx, o))
			}
			hop := Hop{Object: diagnosis.Label(p.Object), Name: h.Name, Detail: p.Text, Problem: b.follow(*examined[p.Object], p.Concerns)}
			if !b.addHop(&b.out.Hosts, hop, "routes") {
				return
			}
		}
	}
}

// readsRoute reports whether the user may read the route. A route in another namespace is not recorded as omitted, because
// the user must not learn that it exists.
func (b *builder) readsRoute(route fsm.Key) bool {
	return b.May("get", route) || route.Namespace == b.app.Namespace && b.lists(route.Resource)
}

func (b *builder) addVolumes(pods []*corev1.Pod) {
	var names []string
	for _, volume := range apps.Template(b.app.Value).Spec.Volumes {
		if volume.PersistentVolumeClaim != nil {
			names = append(names, volume.PersistentVolumeClaim.ClaimName)
		}
	}
	for _, pod := range pods {
		names = append(names, podrules.VolumeClaims(pod)...)
	}
	if len(names) == 0 || !b.lists(volumeutil.Claims) {
		return
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		key := b.key(volumeutil.Claims, name)
		hop := Hop{Object: diagnosis.Label(key), Name: name, Problem: "does not exist"}
		if o, exists := b.View.Get(key); exists {
			c := o.Value.(*corev1.PersistentVolumeClaim)
			hop.Detail = c.Spec.Resources.Requests.Storage().String() + " " + volumeutil.ClassName(c)
			hop.Problem = b.follow(b.Examine(b.ctx, o), anyFinding)
		}
		if !b.addHop(&b.out.Volumes, hop, "claims") {
			return
		}
	}
}
