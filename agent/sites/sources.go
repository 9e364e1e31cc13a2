package sites

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// source adds its listeners to a new table. Run calls the sources in their order after each change of the feed.
type source func(in *input, t *routing.Table)

// input is what the sources translate.
type input struct {
	objects  *feed.Objects
	settings feed.Settings
	// claims are the hosts that earlier sources want on the node's addresses.
	claims []ingress.Claim
}

func (in *input) secret(namespace, name string) *corev1.Secret {
	return feed.Get[corev1.Secret](in.objects, "secrets", namespace, name)
}

func newSources() []source { return []source{withGateways(ingressSource())} }

func ingressSource() source {
	var translator ingress.Translator
	return func(in *input, t *routing.Table) {
		all := feed.List[networkingv1.Ingress](in.objects, ingress.Resource)
		r := translator.Translate(all, ingress.Lookup{
			CAs: func(namespace, name string) string { return ingress.CAsOf(in.secret(namespace, name)) },
			Service: func(namespace, name string) *corev1.Service {
				return feed.Get[corev1.Service](in.objects, "services", namespace, name)
			},
		}, in.claims...)
		if len(all) == 0 {
			return
		}
		if c := in.settings.DefaultCertificate; c.Name != "" {
			r.HTTPS.Certificates = []string{c.String()}
			for i := range r.Named {
				r.Named[i].Certificates = r.HTTPS.Certificates
			}
		}
		// If several listeners have the same name, the first one decides whether client certificates are required. The
		// named listeners come first, so that no such check is lost.
		t.Listeners = slices.Concat(r.Named, t.Listeners, []routing.Listener{r.HTTP, r.HTTPS})
	}
}
