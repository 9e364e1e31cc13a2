package explain

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/raftlog"
	"github.com/holt-project/holt/server/scheduler"
)

// handler explains the objects of one resource, at prefix + NAMESPACE/NAME.
type handler struct {
	state    raftlog.State
	prefix   string
	resource schema.GroupResource
	explain  func(fsm.View, fsm.Value) any
}

// Pods serves api.PathWhy.
func Pods(st raftlog.State) http.Handler {
	return handler{st, api.PathWhy, corev1.Resource("pods"), func(v fsm.View, pod fsm.Value) any {
		return scheduler.Explain(v, pod.(*corev1.Pod))
	}}
}

// Ingresses serves api.PathWhyIngress.
func Ingresses(st raftlog.State, noSites bool, claims []ingress.HostClaims) http.Handler {
	return handler{st, api.PathWhyIngress, networkingv1.Resource("ingresses"), func(v fsm.View, in fsm.Value) any {
		if noSites {
			return ingress.Explanation{Findings: []ingress.Finding{{Topic: "class",
				Message: "the servers run with --sites=false: remove the flag, or ask the cluster's own ingress controller"}}}
		}
		return ingress.Explain(v, in.(*networkingv1.Ingress), time.Now(), claims...)
	}}
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, answer := h.answer(r)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(answer) // a client that went away needs no answer
}

func (h handler) answer(r *http.Request) (int, any) {
	namespace, name, ok := strings.Cut(strings.TrimPrefix(r.URL.Path, h.prefix), "/")
	if !ok || r.Method != http.MethodGet {
		return failure(apierrors.NewMethodNotSupported(h.resource, strings.ToLower(r.Method)))
	}
	if err := h.state.Linearize(r.Context()); err != nil {
		return failure(apierrors.NewServiceUnavailable(err.Error()))
	}
	v := h.state.View()
	o, ok := v.Get(fsm.Key{Resource: h.resource.String(), Namespace: namespace, Name: name})
	if !ok {
		return failure(apierrors.NewNotFound(h.resource, name))
	}
	return http.StatusOK, h.explain(v, o.Value)
}

func failure(err *apierrors.StatusError) (int, any) {
	status := err.Status()
	status.APIVersion, status.Kind = "v1", "Status" // or clients show the JSON instead of its message
	return int(status.Code), status
}
