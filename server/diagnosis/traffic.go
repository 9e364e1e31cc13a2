package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
	"github.com/holt-project/holt/server/kinds"
)

// failingTraffic is traffic to a Service that keeps failing.
type failingTraffic struct {
	observed.Failures
	observed.Verdict
	service *corev1.Service
}

func (t failingTraffic) ofSite() bool { return t.Object.Resource != services }

// symptom returns a text such as "all requests to shop.test/api fail".
func (t failingTraffic) symptom() string {
	share := "all"
	if t.Percent() < 100 {
		share = fmt.Sprintf("%d%% of the", t.Percent())
	}
	if !t.ofSite() {
		return fmt.Sprintf("%s connections to %s fail", share, Label(t.Object))
	}
	path := ingress.PlainPath(t.Target.Path)
	address := t.Target.Host + path
	if t.Target.Host == "" {
		address = strings.TrimSpace(Label(t.Object) + " " + path)
	}
	_, hasOwnText := outcomeTexts[t.Outcome]
	switch {
	case t.Outcome == nodestats.BodyTooLarge:
		return "uploads to " + address + " are rejected"
	case t.Outcome.IsRejection() && !hasOwnText:
		return "all requests to " + address + " get the status " + string(t.Outcome)
	}
	return fmt.Sprintf("%s requests to %s fail", share, address)
}

// isWorseThan ranks failures above the rejections that may be intended. other may be nil.
func (t failingTraffic) isWorseThan(other *failingTraffic) bool {
	switch {
	case other == nil:
		return true
	case t.mayBeIntended() != other.mayBeIntended():
		return other.mayBeIntended()
	}
	return t.Percent() > other.Percent()
}

func (t failingTraffic) harm() holtapi.Level {
	if t.Outage {
		return holtapi.LevelDown
	}
	return holtapi.LevelDegraded
}

func (v visit) failuresIn(namespace string) []observed.Failures {
	if v.failures == nil {
		v.failures = map[string][]observed.Failures{}
	}
	if _, known := v.failures[namespace]; !known {
		v.failures[namespace] = v.Observed.FailuresIn(namespace)
	}
	return v.failures[namespace]
}

// trafficTo returns the worst traffic to a Service that keeps failing, or nil. Unless route is zero, it considers only the
// requests through that Ingress or route.
func (v visit) trafficTo(s *corev1.Service, route fsm.Key) (worst *failingTraffic) {
	key := fsm.Key{Resource: services, Namespace: s.Namespace, Name: s.Name}
	for _, f := range v.failuresIn(s.Namespace) {
		wanted := slices.Contains(f.Services, key) && (route.Name == "" || f.Object == route)
		// The proxy counts the clients outside loadBalancerSourceRanges as failures too.
		rejectsOnPurpose := f.Object == key && loadbalancer.RestrictsClients(s)
		if !wanted || rejectsOnPurpose {
			continue
		}
		verdict, matters := v.judgeRequests(f, v.lastRepair(s, f))
		traffic := failingTraffic{f, verdict, s}
		if matters && traffic.isWorseThan(worst) && v.mayQuietly("get", f.Object) && !v.mayBeRepairedBehind(traffic) {
			worst = &traffic
			*v.failing = append(*v.failing, f.Object, key)
		}
	}
	return worst
}

// lastRepair returns the time before which failures say nothing about the present: the last edit of the Service or the route,
// or the time at which the oldest of its ready pods became ready. While its pods are starting normally, that time is now. If
// the failures reached no pod, the edit of a NetworkPolicy counts too.
func (v visit) lastRepair(s *corev1.Service, f observed.Failures) time.Time {
	last := firstReady(v.podsBehind(s))
	if last.IsZero() && v.isStarting(s) {
		return v.Now
	}
	for _, key := range []fsm.Key{f.Object, {Resource: services, Namespace: s.Namespace, Name: s.Name}} {
		for _, edit := range v.Observed.Edits(key) {
			if edit.Time.After(last) {
				last = edit.Time
			}
		}
	}
	verdict, _ := f.Judge(time.Time{})
	reachedNoPod := verdict.Outcome == nodestats.NoEndpoint || f.Object.Resource == services
	policyEdited := v.lastEditOf(s.Namespace, policies)
	if reachedNoPod && policyEdited.After(last) {
		return policyEdited
	}
	return last
}

// firstReady returns the time at which the oldest of the ready pods became ready, or zero.
func firstReady(all []*corev1.Pod) (first time.Time) {
	for _, pod := range all {
		if podutil.Ready(pod) {
			first = apps.Earlier(first, podutil.Condition(pod, corev1.PodReady).LastTransitionTime.Time)
		}
	}
	return first
}

// mayBeRepairedBehind reports whether a workload in the namespace has rolled out since a site's program last failed a request.
// The program may be a proxy that only passed on the errors of that workload.
func (v visit) mayBeRepairedBehind(t failingTraffic) bool {
	reachedNoPod := slices.Contains([]nodestats.Outcome{nodestats.NoEndpoint, nodestats.ConnectionRefused, nodestats.Unreachable}, t.Outcome)
	if !t.ofSite() || t.Outcome.IsRejection() || reachedNoPod {
		return false
	}
	for _, resource := range []string{deployments, statefulSets, daemonSets} {
		for _, key := range v.Observed.Edited(resource, t.service.Namespace) {
			app, exists := v.View.Get(key)
			if !exists || selects(t.service, apps.Template(app.Value).Labels) {
				continue
			}
			ready := firstReady(slices.DeleteFunc(apps.Pods(v.View, app), func(pod *corev1.Pod) bool { return !podutil.Active(pod) }))
			// The pods' conditions have no fractions of a second.
			hasRolledOut := func(edit observed.Edit) bool {
				return edit.Rollout && !edit.Created && !edit.Time.Truncate(time.Second).After(ready)
			}
			if ready.After(t.Since) && slices.ContainsFunc(v.Observed.Edits(key), hasRolledOut) && !t.HasFailedSince(ready) {
				return true
			}
		}
	}
	return false
}

// podsBehind returns the pods that a Service selects, regardless of the caller's permissions.
func (v visit) podsBehind(s *corev1.Service) (all []*corev1.Pod) {
	if len(s.Spec.Selector) == 0 {
		return nil
	}
	for o := range kinds.SelectedPods(v.View, s.Namespace, labels.SelectorFromValidatedSet(s.Spec.Selector)) {
		all = append(all, o.Value.(*corev1.Pod))
	}
	return all
}

// appBehind returns the first app that a Service selects, or nil.
func (v visit) appBehind(s *corev1.Service) *fsm.Object {
	for _, pod := range v.podsBehind(s) {
		if app, exists := v.View.Get(v.appOf(pod)); exists && podutil.Active(pod) {
			return app
		}
	}
	for _, resource := range []string{deployments, statefulSets, daemonSets, cronJobs, jobs} {
		for app := range v.View.List(resource, s.Namespace) {
			if selects(s, apps.Template(app.Value).Labels) {
				return app
			}
		}
	}
	return nil
}

// isStarting reports whether the app behind a Service is starting or rolling out normally.
func (v visit) isStarting(s *corev1.Service) bool {
	app := v.appBehind(s)
	return app != nil && apps.StatusOf(v.View, app, v.Now).Health == apps.Progressing
}

// withTraffic runs the examination of a Service, and then explains its failing traffic, if it has any. With such a symptom,
// even a survey looks as closely as holt why does.
func (v visit) withTraffic(s *corev1.Service, t *failingTraffic, examine func(visit)) {
	v.closely = t != nil
	var app *fsm.Object
	explained := false
	attribute := func(f *holtapi.Finding) bool {
		if app == nil {
			app = v.appBehind(s)
		}
		if app != nil {
			f.App = apps.ID(app.Key)
		}
		explained = explained || f.Severity == holtapi.SeverityError
		return true
	}
	v.amend(func() { examine(v) }, attribute)
	if t == nil || explained {
		return
	}
	v.amend(func() { v.trafficEvidence(t, t.symptom()) }, func(f *holtapi.Finding) bool {
		attribute(f)
		f.Related = app != nil // the app lists it
		return true
	})
}

// appTraffic reports an app whose requests or connections keep failing.
func (v visit) appTraffic(app *fsm.Object) {
	if v.Observed != nil {
		v.checked("failed requests and connections")
	}
	var worst *failingTraffic
	for _, s := range v.servicesWithFailures(apps.Template(app.Value).Labels) {
		if t := v.trafficTo(s, fsm.Key{}); t != nil && t.isWorseThan(worst) {
			worst = t
		}
	}
	if worst == nil || v.hasError() {
		return
	}
	if worst.mayBeIntended() {
		v.trafficEvidence(worst, worst.symptom())
		return
	}
	v.symptom(worst.symptom())
	causes := v.amend(func() { v.wayOf(worst) }, func(f *holtapi.Finding) bool {
		f.Related = true
		f.Harm = worst.harm()
		f.Since = worst.Since
		f.OfTraffic = true
		return f.Severity == holtapi.SeverityError
	})
	if causes == 0 {
		v.trafficEvidence(worst, "")
	}
}

// wayOf examines the route or the Service that failing traffic takes to its pods.
func (v visit) wayOf(t *failingTraffic) {
	route, exists := v.View.Get(t.Object)
	if !t.ofSite() || !exists {
		at := v.at(services, t.service.Namespace, t.service.Name)
		at.closely = true
		at.servicePorts(t.service)
		return
	}
	at := v.at(route.Resource, route.Namespace, route.Name)
	for _, f := range v.examineObject(v.ctx, route).d.Findings {
		ofOtherService := len(f.Chain) > 0 && strings.HasPrefix(f.Chain[0], "service/") && f.Chain[0] != label(services, t.service.Name)
		// A Related finding is the route's own report of the same unexplained failures.
		// A request that the proxy has counted got past the certificate.
		ofCertificate := slices.Contains([]problem.Reason{problem.ACMEOff, problem.CertificatePending, problem.ListenerCertificateMissing}, f.Problem)
		if !f.Related && !ofOtherService && !ofCertificate {
			f.Chain = slices.Concat(at.chain, f.Chain)
			v.d.Add(f)
		}
	}
}

// servicesWithFailures returns the Services that select the labels and have had failures, if the caller may read them.
func (v visit) servicesWithFailures(podLabels labels.Set) (all []*corev1.Service) {
	for _, f := range v.failuresIn(v.key.Namespace) {
		for _, key := range f.Services {
			o, exists := v.View.Get(key)
			if !exists || key.Namespace != v.key.Namespace {
				continue
			}
			if s := o.Value.(*corev1.Service); selects(s, podLabels) && !slices.Contains(all, s) && v.mayQuietly("get", key) {
				all = append(all, s)
			}
		}
	}
	return all
}

// trafficFinding describes failing traffic by what the proxies have seen of it.
func (v visit) trafficFinding(t *failingTraffic, symptom string) holtapi.Finding {
	evidence := fmt.Sprintf("%d of the last %d requests got a 5xx status", t.Failed, t.Total)
	switch {
	case !t.ofSite():
		evidence = fmt.Sprintf("%d of the last %d connections reached no pod", t.Failed, t.Total)
	case t.Outcome.IsRejection():
		evidence = fmt.Sprintf("the last %d requests were rejected", t.Total)
	case t.Outcome != "" && t.Mixed:
		evidence = fmt.Sprintf("%d of the last %d requests failed, lately with the program's status %s", t.Failed, t.Total, t.Outcome)
	case t.Outcome != "":
		evidence = fmt.Sprintf("the program answered %d of the last %d requests with the status %s", t.Failed, t.Total, t.Outcome)
	}
	if age := v.Now.Sub(t.Last); age > time.Minute {
		evidence += ", most recently " + duration.HumanDuration(age) + " ago"
	}
	f := holtapi.Finding{
		Severity:    holtapi.SeverityError,
		Cause:       holtapi.Joined(symptom, evidence+holtapi.UnknownCause),
		Next:        "check the program's log, the latest changes, and the services that the program depends on",
		Harm:        t.harm(),
		Unexplained: holtapi.Joined(symptom, evidence),
		Since:       t.Since,
		OfTraffic:   true,
		OfReach:     !t.ofSite() || slices.Contains(outcomesOfReach, t.Outcome),
	}
	if t.ofSite() {
		f.FailingSite = t.Object.Namespace + "/" + Label(t.Object)
	}
	explainOutcome(&f, t, symptom)
	if t.mayBeIntended() {
		f.Severity = holtapi.SeverityWarning
		f.Harm = ""
		f.Advisory = true
	}
	return f
}

// trafficEvidence reports failing traffic that no object explains, along with the log that may explain it.
func (v visit) trafficEvidence(t *failingTraffic, symptom string) {
	f := v.trafficFinding(t, symptom)
	if outcomeTexts[t.Outcome].ofRoute {
		f.Command = holtapi.InNamespace("kubectl describe "+Label(t.Object), t.Object.Namespace)
		v.addFinding(f)
		return
	}
	if !t.ofSite() && len(t.service.Spec.Selector) == 0 {
		f.Next = "check that its endpoints are running, and that the nodes can reach the addresses and ports in its EndpointSlices"
		f.Command = holtapi.InNamespace("kubectl get endpointslices -l "+discoveryv1.LabelServiceName+"="+t.service.Name, t.service.Namespace)
		v.addFinding(f)
		return
	}
	ready := slices.DeleteFunc(v.podsBehind(t.service), func(p *corev1.Pod) bool { return !podutil.Ready(p) })
	if len(ready) == 0 || !v.mayQuietly("list", fsm.Key{Resource: pods, Namespace: t.service.Namespace}) {
		v.addFinding(f)
		return
	}
	pod := slices.MaxFunc(ready, func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	if !t.ofSite() {
		v.unreachedPods(f, t.service, pod)
		return
	}
	f.Command = holtapi.InNamespace("holt tail "+Label(v.appOf(pod)), pod.Namespace)
	if pod.Namespace == v.d.Namespace {
		f.Log = &holtapi.LogExcerpt{Pod: pod.Name, Container: mainContainer(pod)}
	}
	v.addFinding(f)
	if pod.Namespace != v.key.Namespace {
		return
	}
	suspect := v.podWithWarnings(ready, pod)
	v.amend(func() { v.at(pods, pod.Namespace, suspect.Name).suspects(suspect) }, func(cause *holtapi.Finding) bool {
		cause.Advisory = cause.Advisory || f.Advisory
		cause.OfTraffic = true
		return true
	})
}

// podWithWarnings returns the first pod that is repeating a warning, or else the fallback.
func (v visit) podWithWarnings(all []*corev1.Pod, fallback *corev1.Pod) *corev1.Pod {
	for _, pod := range all {
		if len(v.Observed.Warnings(pod.Namespace, pod.UID, v.Now)) > 0 {
			return pod
		}
	}
	return fallback
}

// unreachedPods completes a finding about connections that fail although the Service has a ready pod that is listening.
func (v visit) unreachedPods(f holtapi.Finding, s *corev1.Service, pod *corev1.Pod) {
	evidence := f.Unexplained
	isolating := v.isolating(pod, networkingv1.PolicyTypeIngress)
	switch {
	case len(isolating) > 0:
		f.Cause = evidence + "; its pods accept only traffic that these NetworkPolicies allow: " + strings.Join(isolating, ", ")
		f.Next = "if the clients should get through, add an ingress rule for them, or fix the labels in its selectors; " +
			"to select a namespace by its name, use the label " + corev1.LabelMetadataName
		f.Command = v.policy(isolating[0]).kubectl("describe")
	case ptr.Deref(s.Spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal:
		f.Cause = evidence + "; its internalTrafficPolicy is Local, so only clients on the nodes of its pods get through"
		f.Next = "set internalTrafficPolicy to Cluster, or run a pod on every node"
	default:
		f.Cause = evidence + holtapi.UnknownCause
		f.Next = "check that the program accepts connections on the targetPort, and check the network between the nodes"
	}
	f.Unexplained = ""
	v.addFinding(f)
}

// mainContainer returns the container whose log kubectl shows by default.
func mainContainer(pod *corev1.Pod) string {
	name := pod.Annotations["kubectl.kubernetes.io/default-container"]
	first := ""
	for _, c := range pod.Spec.Containers {
		if c.Name == name {
			return name
		}
		first = cmp.Or(first, c.Name)
	}
	return first
}
