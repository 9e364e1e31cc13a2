package sleepwake

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/sleeping"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// maxWakeSteps bounds the writes of one wake, which conflict with those of the app's own controller.
	maxWakeSteps   = 20
	maxRequestSize = 4 << 10
)

// Waker wakes apps. A server has one, which works while the server leads. It is safe for concurrent use.
type Waker struct {
	Writer controllers.Writer
	// OnSurge, if set, gets the namespace of each surge that a node reports. It must not block.
	OnSurge func(namespace string)
	view    func() fsm.View

	mu sync.Mutex
	// starts has the exact time of each app's last wake, because a condition keeps only whole seconds.
	starts map[fsm.Key]time.Time
}

// NewWaker returns a Waker that writes through w.
func NewWaker(view func() fsm.View, w controllers.Writer) *Waker {
	return &Waker{Writer: w, view: view, starts: map[fsm.Key]time.Time{}}
}

// ServeHTTP serves appsleep.WakePath.
func (w *Waker) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	var request appsleep.WakeRequest
	if err := json.NewDecoder(http.MaxBytesReader(out, r.Body, maxRequestSize)).Decode(&request); err != nil {
		admin.WriteStatus(out, http.StatusBadRequest, "the body is not a request to wake a Service: "+err.Error())
		return
	}
	if request.Surge && w.OnSurge != nil {
		w.OnSurge(request.Namespace)
	}
	err := w.Wake(r.Context(), request, time.Now())
	admin.Errors{}.Respond(out, struct{}{}, err)
}

// Wake wakes the sleeping apps behind a Service. It returns when that is committed.
func (w *Waker) Wake(ctx context.Context, request appsleep.WakeRequest, now time.Time) error {
	for range maxWakeSteps {
		changes := w.plan(w.view(), request, now).Changes
		if len(changes) == 0 {
			return nil
		}
		for _, err := range w.Writer.Write(ctx, name, changes) {
			if err != nil && !errors.Is(err, fsm.ErrConflict) && !errors.Is(err, fsm.ErrNotFound) {
				return err
			}
		}
	}
	return errors.New("the app keeps changing, so it could not be woken yet")
}

func (w *Waker) plan(v fsm.View, request appsleep.WakeRequest, now time.Time) (p controllers.Plan) {
	service, exists := v.Get(fsm.Key{Resource: "services", Namespace: request.Namespace, Name: request.Service})
	if !exists {
		return p
	}
	for _, app := range sleeping.Behind(v, service.Value.(*corev1.Service)) {
		if app.Status.Phase.HoldsClients() && !app.IsOff() {
			w.planWake(&p, v, app, describe(v, request), now)
		}
	}
	return p
}

// planWake plans the next step of a wake, and reports whether it is the last one.
//
// The workload's controller may be about to delete the pods of an app that has only just fallen asleep. If the wake overtook
// that, the proxies would send their clients to those pods. So the first step deletes them itself.
func (w *Waker) planWake(p *controllers.Plan, v fsm.View, app sleeping.App, cause string, now time.Time) (finished bool) {
	status := app.Status
	status.Since = now
	if status.Phase == appsleep.FallingAsleep { // no pod has stopped
		status.Phase = appsleep.Awake
		setStatus(p, app, status)
		return true
	}
	running := slices.DeleteFunc(app.Pods(v), func(pod *corev1.Pod) bool { return !podutil.Active(pod) })
	for _, pod := range running {
		p.Delete("pods", pod)
	}
	if len(running) > 0 {
		return false
	}
	status.Phase = appsleep.Waking
	status.WokenAt = now
	status.LastWake = "woken by " + cause
	status.WakeWasTooSlow = false
	setStatus(p, app, status)
	p.Report(app.Resource, app.Value, corev1.EventTypeNormal, "Woken", "Starting the pods for "+cause)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starts[app.Key] = now
	return true
}

// describe says who is waiting. Only the Service's name is known to be valid, because the rest is a node's claim.
func describe(v fsm.View, request appsleep.WakeRequest) string {
	from := ""
	if request.Client.IsValid() {
		from = " from " + describeClient(v, request.Namespace, request.Client.WithZone(""))
	}
	kind, siteName, _ := strings.Cut(request.Site, "/")
	if len(validation.IsDNS1123Label(kind)) == 0 && len(validation.IsDNS1123Subdomain(siteName)) == 0 {
		return "a request" + from + " to " + request.Site
	}
	return "a connection" + from + " to service/" + request.Service
}

// describeClient names a pod only in the app's own namespace, because the app's readers may not see other pods.
func describeClient(v fsm.View, namespace string, client netip.Addr) string {
	address := corev1.PodIP{IP: client.String()}
	for o := range v.List("pods", namespace) {
		pod := o.Value.(*corev1.Pod)
		if slices.Contains(pod.Status.PodIPs, address) && !pod.Spec.HostNetwork && !podrules.HasEnded(pod) {
			return "pod/" + pod.Name
		}
	}
	return address.IP
}

// durationOfWake returns how long the app has been waking. If an earlier leader began the wake, it has whole seconds only.
func (w *Waker) durationOfWake(app sleeping.App, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	start := w.starts[app.Key]
	if start.Unix() != app.Status.WokenAt.Unix() {
		return max(0, now.Sub(app.Status.WokenAt)).Round(time.Second)
	}
	return now.Sub(start).Round(time.Millisecond)
}

func (w *Waker) forget(app fsm.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.starts, app)
}
