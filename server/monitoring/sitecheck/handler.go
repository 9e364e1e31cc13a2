package sitecheck

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

var limits = fairness.Limits{Seats: 8, Share: 2, Reserve: 2, Queue: 128, QueueShare: 16, Wait: 15 * time.Second}

// Handler serves holtapi.PathSiteCheck.
type Handler struct {
	view   func() fsm.View
	authz  auth.Rules
	source Source
	gate   *fairness.Gate
}

// New returns the handler.
func New(view func() fsm.View, authz auth.Rules, source Source) *Handler {
	return &Handler{view: view, authz: authz, source: source, gate: fairness.New(limits)}
}

// Serve answers the request of an authenticated user.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	query := r.URL.Query()
	namespace := query.Get("namespace")
	may := rights.Of(r.Context(), h.authz, user)
	if !may("create", fsm.Key{Resource: "deployments.apps", Namespace: namespace}) {
		admin.WriteStatus(w, http.StatusForbidden, fmt.Sprintf("user %q cannot create Deployments in namespace %.80q", user.Name, namespace))
		return
	}
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		admin.WriteStatus(w, http.StatusBadRequest, "set the parameter namespace to the name of a namespace")
		return
	}
	requests, err := strconv.Atoi(query.Get("requests"))
	if err != nil || requests < 0 || requests > holtapi.MaxSiteCheckRequests {
		admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("set the parameter requests to a number from 0 to %d", holtapi.MaxSiteCheckRequests))
		return
	}
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many sites are being checked; try again in a moment")
	if !ok {
		return
	}
	defer leave()
	ctx, cancel := context.WithTimeout(r.Context(), holtapi.MaxSiteCheckTime)
	defer cancel()

	m := measurement{source: h.source, paths: map[nodestats.Target]holtapi.CheckedPath{}}
	m.countVisitors(ctx, namespace)
	// This follows the visitors' window, in which the proxies have stopped making new connections to those pods.
	unused := unusedPods(ctx, h.view(), h.source, namespace)
	check := nodestats.Check{Namespace: namespace, SkippedServices: skippedServices(h.view(), namespace, query["service"])}
	err = m.sendRequests(ctx, check, requests)
	result := holtapi.SiteCheck{Paths: m.sorted(), UnusedPods: unused}
	if err != nil {
		result.Incomplete = err.Error()
	}
	admin.WriteJSON(w, http.StatusOK, result)
}

// skippedServices returns the Services of a namespace that must get none of Holt's own requests.
func skippedServices(view fsm.View, namespace string, allowed []string) (skipped []string) {
	var spared []labels.Set
	for o := range view.List("deployments.apps", namespace) {
		if d := o.Value.(*appsv1.Deployment); isSpared(d) {
			spared = append(spared, d.Spec.Template.Labels)
		}
	}
	for o := range view.List("statefulsets.apps", namespace) {
		if set := o.Value.(*appsv1.StatefulSet); isSpared(set) {
			spared = append(spared, set.Spec.Template.Labels)
		}
	}
	for o := range view.List("services", namespace) {
		selector := o.Value.(*corev1.Service).Spec.Selector
		isSelected := func(pod labels.Set) bool { return len(selector) > 0 && labels.SelectorFromSet(selector).Matches(pod) }
		if !slices.Contains(allowed, o.Key.Name) || slices.ContainsFunc(spared, isSelected) {
			skipped = append(skipped, o.Key.Name)
		}
	}
	return skipped
}

func isSpared(workload fsm.Value) bool {
	return !guard.AllowsChecks(workload.GetAnnotations()) || appsleep.StatusOf(workload).Phase.HoldsClients()
}
