package acme

import (
	"encoding/json"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const ingresses = ingress.Resource

// IngressSource lists the certificates of Holt's own Ingresses, for the hosts that their namespaces may use.
func IngressSource() acmestate.Source {
	list := func(v fsm.View) (requests []acmestate.Request, claims []acmestate.Claim) {
		all := sitefeed.Ingresses(v)
		for _, entry := range ingress.TLSOf(all) {
			owner, _ := v.Get(fsm.Key{Resource: ingresses, Namespace: entry.Ingress.Namespace, Name: entry.Ingress.Name})
			requests = append(requests, acmestate.Request{Owner: owner, Secret: entry.Secret, Hosts: entry.Hosts,
				Ports: []uint16{ports.HTTP, ports.HTTPS}})
		}
		for host, c := range ingress.ClaimsOf(all) {
			claims = append(claims, acmestate.Claim{Namespace: c.Namespace, Host: host, Since: c.Since, SingleLabel: true})
		}
		return requests, claims
	}
	return acmestate.Source{Resources: []string{ingresses, ingress.ClassResource}, List: list, Arbitrated: true}
}

// NewIngressConditions copies the conditions of an Ingress's certificates into an annotation, because its status has
// no conditions.
func NewIngressConditions() controllers.Controller {
	return controllers.Controller{
		Name: "acme-ingress",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			ingresses: controllers.Self,
			"secrets": func(_ fsm.View, o *fsm.Object) []fsm.Key {
				return slices.DeleteFunc(acmestate.Owners(o), func(k fsm.Key) bool { return k.Resource != ingresses })
			},
		},
		Plan: planIngress,
	}
}

func planIngress(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	o, ok := v.Get(key)
	if !ok {
		return p
	}
	in := o.Value.(*networkingv1.Ingress)
	conditions := map[string]metav1.Condition{}
	for _, entry := range in.Spec.TLS {
		stored, _ := v.Get(acmestate.RecordKey(key.Namespace, entry.SecretName))
		if r := acmestate.Decode(stored); slices.Contains(r.Owners, key) {
			conditions[entry.SecretName] = r.Condition
		}
	}
	var text []byte
	if len(conditions) > 0 {
		text, _ = json.Marshal(conditions) // they came from JSON
	}
	if in.Annotations[acmestate.ConditionsAnnotation] == string(text) {
		return p
	}
	in = in.DeepCopy()
	delete(in.Annotations, acmestate.ConditionsAnnotation)
	if text != nil {
		metav1.SetMetaDataAnnotation(&in.ObjectMeta, acmestate.ConditionsAnnotation, string(text))
	}
	p.Update(ingresses, in)
	return p
}
