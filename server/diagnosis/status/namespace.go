package status

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

// writeTimeout bounds the wait for a client that does not read its report.
const writeTimeout = 30 * time.Second

// namespaceLimits bound the reports about namespaces that one server makes at a time. A share is that of one user.
var namespaceLimits = fairness.Limits{Seats: 4, Share: 2, Reserve: 1, Queue: 128, QueueShare: 16, Wait: 15 * time.Second}

// mainResources are those whose absence from a report is worth mentioning.
var mainResources = []string{"pods", "deployments.apps", "statefulsets.apps", "daemonsets.apps", "jobs.batch", "cronjobs.batch",
	"services", "ingresses.networking.k8s.io", "persistentvolumeclaims"}

// NamespaceHandler serves holtapi.PathNamespaceOverview to authenticated users.
func (o Overview) NamespaceHandler(authz auth.Rules) func(http.ResponseWriter, *http.Request, auth.User) {
	gate := fairness.New(namespaceLimits)
	return func(w http.ResponseWriter, r *http.Request, user auth.User) {
		leave, ok := admin.SeatOfGet(w, r, gate, user, "too many \"holt status\" requests are in progress; try again in a moment")
		if !ok {
			return
		}
		defer leave()
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // fails only on a closed connection
		o.serveNamespace(w, r, user.Name, rights.Of(r.Context(), authz, user))
	}
}

func (o Overview) serveNamespace(w http.ResponseWriter, r *http.Request, user string, may rights.May) {
	namespace := r.URL.Query().Get("namespace")
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("%q is not the name of a namespace", namespace))
		return
	}
	cfg := o.Reporter.cfg
	catchingUp, cancel := context.WithTimeout(r.Context(), overviewTimeout)
	defer cancel()
	_ = cfg.Raft.Linearize(catchingUp) // without a leader, the report shows this server's state and says so
	forbidden := slices.DeleteFunc(slices.Clone(mainResources), func(resource string) bool { return may.List(resource, namespace) })
	if len(forbidden) == len(mainResources) {
		admin.WriteStatus(w, http.StatusForbidden,
			fmt.Sprintf("user %q is not allowed to list the workloads in %s; ask for the view role in that namespace", user, namespace))
		return
	}
	view := cfg.Store.View()
	if _, exists := view.Get(fsm.Key{Resource: "namespaces", Name: namespace}); !exists {
		admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("the namespace %s does not exist; to list the namespaces, run: kubectl get namespaces", namespace))
		return
	}
	leader, _, _ := cfg.Raft.Leader()
	report := overview.Build(r.Context(), overview.Input{
		Server:    cfg.Name,
		Leader:    leader,
		Servers:   []holtapi.ServerStatus{},
		View:      view,
		Diagnoses: o.Diagnoses,
		Now:       time.Now(),
		Namespace: namespace,
		May:       may,
	}).Overview
	report.QuoteOutputs()
	for _, resource := range forbidden {
		report.Forbidden = append(report.Forbidden, holtapi.GroupResource(resource).Resource)
	}
	admin.WriteJSON(w, http.StatusOK, report)
}
