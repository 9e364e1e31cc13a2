package admission

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Sites returns the step that checks the cluster's settings for sites, and Holt's own Ingresses.
func Sites() Step {
	return func(_ context.Context, a *Attributes) error {
		var err error
		switch obj := a.Object.(type) {
		case *corev1.ConfigMap:
			if obj.Namespace == feed.SettingsNamespace && obj.Name == feed.SettingsName {
				err = checkSiteSettings(a, obj)
			}
		case *networkingv1.Ingress:
			err = checkIngress(a, obj) // also for the status, whose writes can change annotations
		}
		if err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), name(a), err)
		}
		return nil
	}
}

// checkSiteSettings returns the errors in the settings. It warns about an unsafe node selector even if other keys are
// invalid.
func checkSiteSettings(a *Attributes, c *corev1.ConfigMap) error {
	// s is usable even after an error, and s.Nodes is never nil.
	s, err := feed.ParseSettings(c)
	requirements, _ := s.Nodes.Requirements()
	for _, r := range requirements {
		if nodeMayLabel(r.Key()) {
			a.Warn("node-selector: any node can give itself the label " + r.Key() + ", and would then receive the private keys of all Ingresses and Gateways; " +
				"select by a label such as node-role.kubernetes.io/edge")
		}
	}
	return err
}

// checkIngress warns about an Ingress's problems. It rejects a write that would take a host away from another namespace,
// which an older Ingress could do by adding that host.
func checkIngress(a *Attributes, in *networkingv1.Ingress) error {
	classes := sitefeed.IngressClasses(a.View)
	if !classes.Serves(in) {
		return nil
	}
	if a.Subresource == "" {
		for _, p := range ingress.Check(in, sitefeed.Lookup(a.View)) {
			a.Warn(p.Message())
		}
	}
	old, isUpdate := a.Old.(*networkingv1.Ingress)
	if isUpdate && classes.Serves(old) && slices.Equal(ingress.Hosts(old), ingress.Hosts(in)) {
		return nil
	}
	all := sitefeed.Ingresses(a.View)
	if !ingress.Contests(in, all) {
		return nil
	}
	before := ingress.RequestedClaims(all)
	others := slices.DeleteFunc(all, func(o *networkingv1.Ingress) bool { return o.Namespace == in.Namespace && o.Name == in.Name })
	after := ingress.RequestedClaims(append(others, in))
	return ingress.CheckTakeover(in.Namespace, before, after)
}
