package explain

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/scheduler"
	"github.com/holt-project/holt/server/transport/admin"
)

// handler explains the objects of one resource, at prefix + NAMESPACE/NAME.
type handler struct {
	state    raftlog.State
	prefix   string
	resource schema.GroupResource
	explain  func(context.Context, fsm.View, *fsm.Object) any
}

// Pods serves whyapi.PathWhy.
func Pods(st raftlog.State) http.Handler {
	return handler{st, whyapi.PathWhy, corev1.Resource("pods"), func(_ context.Context, v fsm.View, o *fsm.Object) any {
		return scheduler.Explain(v, o.Value.(*corev1.Pod))
	}}
}

// Ingresses serves whyapi.PathWhyIngress. It does not know the user, so it follows an Ingress only to its Services
// and their endpoints.
func Ingresses(st raftlog.State, cfg diagnosis.Config) http.Handler {
	cfg.Listens = nil
	may := func(_ string, k fsm.Key) bool {
		return k.Resource == "services" || k.Resource == "endpointslices.discovery.k8s.io"
	}
	return handler{st, whyapi.PathWhyIngress, networkingv1.Resource("ingresses"), func(ctx context.Context, v fsm.View, o *fsm.Object) any {
		examiner := diagnosis.Examiner{Config: cfg, View: v, Now: time.Now(), May: may}
		d := examiner.Examine(ctx, o)
		e := whyapi.IngressExplanation{Hosts: d.Hosts, Addresses: d.Addresses, Port: d.Port}
		for _, f := range d.Findings {
			e.Findings = append(e.Findings, whyapi.IngressFinding{Topic: cmp.Or(f.Topic, "endpoints"), Message: f.Reason() + ": " + f.Next})
		}
		if len(e.Findings)+len(e.Addresses) == 0 {
			e.Findings = []whyapi.IngressFinding{{Topic: "class", Message: d.State + ": check that controller"}}
		}
		return e
	}}
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, answer := h.answer(r)
	admin.WriteJSON(w, code, answer)
}

// answer returns the HTTP status and the body of the response. The body of a failure is a Status.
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
	return http.StatusOK, h.explain(r.Context(), v, o)
}

func failure(err *apierrors.StatusError) (int, any) {
	status := err.Status()
	// Without these two fields, clients show the raw JSON instead of the message.
	status.APIVersion = "v1"
	status.Kind = "Status"
	return int(status.Code), status
}
