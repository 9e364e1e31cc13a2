package gateway

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// world has every object whose name is not "missing", unless it is empty. It records the look-ups.
type world struct {
	empty bool
	ca    string
	asked map[string]bool
}

func (w *world) has(kind string, name types.NamespacedName) bool {
	w.asked[kind+" "+name.String()] = true
	return !w.empty && name.Name != "missing"
}

func (w *world) Namespace(name string) *corev1.Namespace {
	if !w.has("Namespace", types.NamespacedName{Name: name}) {
		return nil
	}
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"team": name}}}
}

func (w *world) Service(name types.NamespacedName) *corev1.Service {
	if !w.has("Service", name) {
		return nil
	}
	s := &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "web", Port: 80},
		{Name: "h2", Port: 81, AppProtocol: new("kubernetes.io/h2c")}, {Name: "dns", Port: 53, Protocol: corev1.ProtocolUDP}}}}
	if name.Name == "external" {
		s.Spec.Type = corev1.ServiceTypeExternalName
	}
	return s
}

func (w *world) ConfigMap(name types.NamespacedName) *corev1.ConfigMap {
	if !w.has("ConfigMap", name) {
		return nil
	}
	return &corev1.ConfigMap{Data: map[string]string{"ca.crt": w.ca}}
}

func (w *world) Certificate(name types.NamespacedName) error {
	if !w.has("Secret", name) {
		return errors.New("it does not exist")
	}
	return nil
}

func appendParsed[T any](list *[]*T, text string) error {
	*list = append(*list, new(T))
	return yaml.UnmarshalStrict([]byte(text), (*list)[len(*list)-1])
}

// parse reads objects of the form "Kind namespace/name spec", the oldest first. Gateways named own have their own address.
func parse(t *testing.T, objects ...string) (Input, *world) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{asked: map[string]bool{}, ca: "\ufeff" + strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), "\n", "\r\n")}
	in := Input{Lookup: w, Place: func(g *v1.Gateway) Placement {
		return Placement{Shared: g.Name != "own", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Refused: map[int32]string{6443: "taken"}}
	}}
	for i, object := range append(objects, "Class /holt controllerName: "+ControllerName) {
		parts := strings.SplitN(object, " ", 3)
		namespace, name, _ := strings.Cut(parts[1], "/")
		if parts[0] == "Gateway" && !strings.Contains(object, "gatewayClassName") {
			parts[2] += ", gatewayClassName: holt"
		}
		text := fmt.Sprintf(`{metadata: {namespace: %q, name: %q, creationTimestamp: "2026-01-01T00:00:%02dZ"}, spec: {%s}}`, namespace, name, i, parts[2])
		switch parts[0] {
		case "Class":
			err = appendParsed(&in.Classes, text)
		case "Gateway":
			err = appendParsed(&in.Gateways, text)
		case "HTTP":
			err = appendParsed(&in.HTTPRoutes, text)
		case "GRPC":
			err = appendParsed(&in.GRPCRoutes, text)
		case "TLS":
			err = appendParsed(&in.TLSRoutes, text)
		case "Grant":
			err = appendParsed(&in.Grants, text)
		case "Policy":
			err = appendParsed(&in.Policies, text)
		default:
			err = appendParsed(&in.Ingresses, text)
		}
		if err != nil {
			t.Fatalf("%s: %v", object, err)
		}
	}
	return in, w
}

// faults lists the objects and listeners whose conditions report a cause, with the reasons.
func faults(res *Result) (out []string) {
	add := func(name string, conditions []metav1.Condition) {
		for _, c := range conditions {
			if c.Reason != c.Type && slices.Contains([]string{accepted, resolvedRefs, "PartiallyInvalid"}, c.Type) && !strings.HasPrefix(c.Reason, "ListenersNot") {
				out = append(out, name+" "+c.Type+" "+c.Reason)
			}
		}
	}
	for name, g := range res.Gateways {
		add(name.String(), g.Conditions)
		for _, l := range g.Listeners {
			add(name.String()+"/"+string(l.Name), l.Conditions)
		}
	}
	for key, parents := range res.Routes {
		for _, p := range parents {
			add(key.Namespace+"/"+key.Name, p.Conditions)
		}
	}
	for name, ancestors := range res.Policies {
		for _, a := range ancestors {
			add(name.String(), a.Conditions)
		}
	}
	slices.Sort(out)
	return out
}

// answer names the object whose rule comes first for a host on the nodes' addresses, by the rules of package routing.
func answer(in Input, res *Result, port uint16, host string) string {
	ingresses := new(ingress.Translator).Translate(in.Ingresses, ingress.Lookup{}, res.Claims...)
	all := slices.DeleteFunc(res.Listeners([]routing.Listener{ingresses.HTTP, ingresses.HTTPS}), func(l routing.Listener) bool {
		return l.Address.IsValid() || l.Port != port
	})
	index := listenerIndex{}
	index.add(all)
	selected := index.find(port, host)
	for _, name := range covering(host) {
		for _, l := range all {
			for _, h := range l.Hosts {
				if selected != nil && l.Hostname == selected.Hostname && h.Name == name && len(h.Rules) > 0 {
					return h.Rules[0].Source.Namespace + "/" + h.Rules[0].Source.Name
				}
			}
		}
	}
	return "nothing"
}
