package gateway

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// follow translates the Gateways in the same way as an agent. It does not decode any routes unless Holt has a Gateway.
func (r *Reader) follow(look *lookup, ingresses []*networkingv1.Ingress) (gateway.Objects, *gateway.Result) {
	if _, anyIsHolts := r.gatewaysOnly(look.view); !anyIsHolts {
		return gateway.Objects{}, &gateway.Result{}
	}
	o := r.objects(look.view)
	return o, gateway.Translate(gateway.Input{Objects: o, Lookup: look, Place: gateway.Follow(look), Ingresses: ingresses})
}

// Listeners translates the Ingresses and the Gateways into the listeners that a node serves.
func (r *Reader) Listeners(v fsm.View) []routing.Listener {
	ingresses := sitefeed.Ingresses(v)
	_, res := r.follow(newLookup(v), ingresses)
	t := new(ingress.Translator).Translate(ingresses, sitefeed.Lookup(v), res.Claims...)
	return res.Listeners(append([]routing.Listener{t.HTTP, t.HTTPS}, t.Named...))
}

// Feed selects Holt's Gateways, their routes and policies, and the objects that these may refer to.
func (r *Reader) Feed() sitefeed.Source {
	return sitefeed.Source{Resources: resources(), Select: func(v fsm.View, add sitefeed.Add) {
		look := newLookup(v)
		o, res := r.follow(look, nil)
		for _, class := range o.Classes {
			add(keyOf(gateway.Classes, nameOf(class)), feed.Whole)
		}
		for _, grant := range o.Grants {
			add(keyOf(gateway.Grants, nameOf(grant)), feed.Whole)
		}
		for name := range res.Gateways {
			add(keyOf(gateway.Gateways, name), feed.Whole)
		}
		for key := range res.Routes {
			add(fsm.Key(key), feed.Whole)
		}
		for name := range res.Policies {
			add(keyOf(gateway.Policies, name), feed.Whole)
		}
		for key := range look.read {
			switch key.Resource {
			case secrets:
				add(key, feed.Certificate)
			case configMaps:
				add(key, feed.Authority)
			default:
				add(key, feed.Whole)
			}
		}
	}}
}

// ClaimResources are the resources on which HostClaims depends.
func ClaimResources() []string { return resources(namespaces) }

// HostClaims returns the hosts that Gateways want on the nodes' addresses.
func (r *Reader) HostClaims(v fsm.View) []ingress.Claim {
	_, res := r.follow(newLookup(v), nil)
	return res.Claims
}

// PortClaims finds the Gateways that want a port on the nodes' addresses.
func (r *Reader) PortClaims() portclaim.Sites {
	oldest := func(v fsm.View, port int32) (claim portclaim.Claim, found bool) {
		o, _ := r.gatewaysOnly(v)
		wants := func(l v1.Listener) bool {
			return l.Port == port && slices.Contains([]v1.ProtocolType{v1.HTTPProtocolType, v1.HTTPSProtocolType, v1.TLSProtocolType}, l.Protocol)
		}
		for _, g := range o.Gateways {
			since := g.CreationTimestamp.Time
			usesPort := gateway.Shared(g) && o.ClassOf(g) != nil && slices.ContainsFunc(g.Spec.Listeners, wants)
			if usesPort && (!found || since.Before(claim.Since)) {
				claim = portclaim.Claim{Kind: "Gateway", Namespace: g.Namespace, Name: g.Name, Since: since}
				found = true
			}
		}
		return claim, found
	}
	return portclaim.Sites{Resources: []string{gateway.Classes, gateway.Gateways}, Oldest: oldest}
}

// Certificates asks ACME for the first certificate of each listener, if that is in the Gateway's namespace.
func (r *Reader) Certificates() acmestate.Source {
	list := func(v fsm.View) (requests []acmestate.Request, claims []acmestate.Claim) {
		_, res := r.follow(newLookup(v), sitefeed.Ingresses(v))
		for _, c := range slices.Concat(res.Claims, res.OwnClaims) {
			claims = append(claims, acmestate.Claim{Namespace: c.Namespace, Host: c.Host, Since: c.Since})
		}
		challengePorts := map[*v1.Gateway][]uint16{}
		for g, l := range res.Ports() {
			onStandardPort := l.Port == ports.HTTPS
			if l.Protocol == routing.HTTP {
				onStandardPort = l.Port == ports.HTTP
			}
			if onStandardPort && !slices.Contains(challengePorts[g], l.Port) {
				challengePorts[g] = append(challengePorts[g], l.Port)
			}
		}
		for g, l := range res.Ports() {
			if len(l.Certificates) == 0 {
				continue
			}
			if secret, local := strings.CutPrefix(l.Certificates[0], g.Namespace+"/"); local {
				owner, _ := v.Get(keyOf(gateway.Gateways, nameOf(g)))
				requests = append(requests, acmestate.Request{Owner: owner, Secret: secret, Hosts: strings.Fields(l.Hostname),
					Ports: challengePorts[g]})
			}
		}
		return requests, claims
	}
	return acmestate.Source{Resources: resources(namespaces, ingress.Resource, ingress.ClassResource), List: list}
}
