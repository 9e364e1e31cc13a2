package sitefeed

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// RecordKey is the ConfigMap of the external.Record.
var RecordKey = fsm.Key{Resource: "configmaps", Namespace: external.RecordNamespace, Name: external.RecordName}

// Record returns the record of external hosts, or nil.
func Record(v fsm.View) *external.Record {
	r, _ := external.ParseRecord(get[*corev1.ConfigMap](v, RecordKey)) // admission has reported the error
	return r
}

// Targets returns the external hosts of translated Ingresses, with the names of the Ingresses that dial them.
func Targets(v fsm.View, r *ingress.Result) map[external.Target]map[string]bool {
	targets := map[external.Target]map[string]bool{}
	add := func(t external.Target, rule *routing.Rule) {
		if targets[t] == nil {
			targets[t] = map[string]bool{}
		}
		targets[t][rule.Source.Name] = true
	}
	for host, rule := range routing.Rules(append([]routing.Listener{r.HTTP, r.HTTPS}, r.Named...)) {
		if t, ok := external.OfURL(rule, host); ok {
			add(t, rule)
		}
		rule.EachBackend(func(b *routing.Backend) {
			s := get[*corev1.Service](v, fsm.Key{Resource: "services", Namespace: b.Endpoints.Namespace, Name: b.Endpoints.Service})
			if t, ok := ingress.ExternalTarget(s, b.Endpoints.Port); ok {
				add(t, rule)
			}
		})
	}
	return targets
}

// Refusals describes the external hosts that nodes reject, keyed by the Ingresses that use them. It calls translate only if
// a node rejects a host.
func Refusals(v fsm.View, translate func() *ingress.Result) map[fsm.Key][]ingress.Problem {
	refused := map[external.Target]external.Refusal{}
	for _, n := range slices.Backward(Selected(v)) {
		for _, r := range feed.ReportOf(n).External.Refused {
			refused[r.Target] = r
		}
	}
	if len(refused) == 0 {
		return nil
	}
	problems := map[fsm.Key][]ingress.Problem{}
	targets := Targets(v, translate())
	for _, t := range slices.SortedFunc(maps.Keys(refused), external.Target.Compare) {
		for name := range targets[t] {
			key := fsm.Key{Resource: ingress.Resource, Namespace: t.Namespace, Name: name}
			problems[key] = append(problems[key], refusalProblem(refused[t]))
		}
	}
	return problems
}

func refusalProblem(r external.Refusal) ingress.Problem {
	p := ingress.Problem{Reason: ingress.AddressRefused}
	subject := fmt.Sprintf("the %s %s is refused", r.Kind, r.Target.Address())
	if r.Private {
		p.Cause = fmt.Sprintf("%s, because %s is a private address", subject, r.Address)
		p.Next = fmt.Sprintf("an administrator can list it under %s in the ConfigMap %s/%s",
			feed.PrivateBackendsKey, feed.SettingsNamespace, feed.SettingsName)
		return p
	}
	p.Cause = fmt.Sprintf("%s, because %s belongs to the cluster or is a loopback, link-local or metadata address; "+
		"%s cannot allow those, so use a Service in this namespace instead", subject, r.Address, feed.PrivateBackendsKey)
	return p
}
