package sleepwake

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const (
	name = "sleep-controller"
	// wakingInterval is how often a waking app is looked at, in case its status misses the change of its pods.
	wakingInterval = time.Second
)

// controller holds the state of one term. Only the loop's goroutine uses it.
type controller struct {
	waker  *Waker
	survey *survey
	// nextPodCouldStart is asked when an app begins to fall asleep, and again before its pods stop.
	nextPodCouldStart NextPodCheck
	// checkAt is the earliest time at which an app can have been idle for long enough, by the nodes' last answers.
	checkAt map[fsm.Key]idleCheck
}

// NextPodCheck reports whether a workload has all that a new pod would need, such as its Secrets.
type NextPodCheck func(v fsm.View, workload *fsm.Object) bool

// New returns the controller. ctx bounds its questions to the nodes.
func New(ctx context.Context, waker *Waker, ask AskNode, nextPodCouldStart NextPodCheck) controllers.Controller {
	c := &controller{waker: waker, survey: newSurvey(ctx, ask), nextPodCouldStart: nextPodCouldStart, checkAt: map[fsm.Key]idleCheck{}}
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{
		sleeping.Deployments:  selfIfSleeper,
		sleeping.StatefulSets: selfIfSleeper,
		replicaSets:           ownerIfAsleep,
		"services":            appsOfService,
		ingress.Resource:      appsInNamespace,
		ingress.ClassResource: allApps,
	}
	for _, resource := range callerResources {
		watches[resource] = appsCalledByServers
	}
	return controllers.Controller{Name: name, Watches: watches, Plan: c.plan}
}

// step is one plan for one app.
type step struct {
	*controller
	plan controllers.Plan
	view fsm.View
	now  time.Time
	app  sleeping.App
	// awaitsAnswer is set if the plan has left a question to the nodes open.
	awaitsAnswer bool
}

func (c *controller) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	stored, exists := v.Get(key)
	if !exists {
		c.forget(key)
		return controllers.Plan{}
	}
	s := &step{controller: c, view: v, now: now}
	s.app, _ = sleeping.AppOf(stored)
	switch phase := s.app.Status.Phase; {
	case s.app.IsOff():
		s.whileOff()
	case phase.HoldsClients():
		s.whileHolding()
	case phase == appsleep.Waking:
		s.whileWaking()
	default:
		s.whileAwake()
	}
	if !s.awaitsAnswer {
		c.survey.forget(key) // otherwise a later plan would take an outdated answer
	}
	return s.plan
}

func (c *controller) forget(key fsm.Key) {
	delete(c.checkAt, key)
	c.survey.forget(key)
	c.waker.forget(key)
}

// whileOff removes the status of an app that is scaled to zero. The status is all that keeps the ReplicaSets of a sleeping Deployment
// from starting pods, so it stays until they are scaled to zero too, and while the Deployment is being deleted.
func (s *step) whileOff() {
	if s.app.Replicas > 0 || s.app.HasChanged {
		return
	}
	wantsPods := func(rs *appsv1.ReplicaSet) bool { return *rs.Spec.Replicas > 0 }
	if s.app.Status.Phase == appsleep.Asleep && slices.ContainsFunc(owners.Controlled[*appsv1.ReplicaSet](s.view, s.app.Value), wantsPods) {
		return
	}
	s.clear()
}

func (s *step) whileAwake() {
	if !appsleep.IsRequested(s.app.Value.GetAnnotations()) {
		s.clear()
		return
	}
	after, err := s.checkSleep()
	if err == nil {
		err = checkWakeable(s.view, s.app)
	}
	switch {
	case err != nil:
		s.enter(appsleep.CannotSleep, err.Error())
	case s.app.Status.Phase == appsleep.Awake:
		s.sleepIfIdle(after)
	default:
		s.enter(appsleep.Awake, "")
	}
}

func (s *step) whileHolding() {
	after, err := s.checkSleep()
	switch {
	case !appsleep.IsRequested(s.app.Value.GetAnnotations()):
		s.wake("the removal of the annotation " + appsleep.Annotation)
	case err != nil:
		cause, _, _ := strings.Cut(err.Error(), "; ")
		s.wake("an obstacle to its sleep (" + cause + ")")
	case s.app.HasChanged:
		s.wake("a change to the workload")
	case isRejectionLifted(s.view, s.app):
		s.wake("another try of its rejected version")
	case s.app.Status.Phase == appsleep.FallingAsleep:
		s.confirm(after)
	}
}

func (s *step) wake(cause string) {
	if finished := s.waker.planWake(&s.plan, s.view, s.app, cause, s.now); !finished {
		s.plan.Next = append(s.plan.Next, s.app.Key)
	}
}

// whileWaking waits for the first ready pod. An app that no longer sleeps keeps its status for as long as clients may be waiting.
func (s *step) whileWaking() {
	isServing := func(pod *corev1.Pod) bool { return podutil.Active(pod) && podutil.Ready(pod) }
	waited := s.now.Sub(s.app.Status.Since)
	switch {
	case slices.ContainsFunc(s.app.Pods(s.view), isServing):
		status := s.statusIn(appsleep.Awake, "")
		took := s.waker.durationOfWake(s.app, s.now)
		status.LastWake += ", and was ready after " + took.String()
		status.WakeWasTooSlow = took > appsleep.MaxWait
		setStatus(&s.plan, s.app, status)
	case waited > appsleep.MaxWait && !appsleep.IsRequested(s.app.Value.GetAnnotations()):
		s.clear()
	default:
		s.plan.At(s.now.Add(max(wakingInterval, waited/10)))
	}
}

// checkSleep returns the app's idle time, or the reason why it must not be asleep.
func (s *step) checkSleep() (time.Duration, error) {
	after, err := appsleep.ParseAfter(s.app.Value.GetAnnotations()[appsleep.Annotation])
	if err != nil {
		return 0, fmt.Errorf("the annotation %s is invalid: %w", appsleep.Annotation, err)
	}
	if err := checkRestart(s.app); err != nil {
		return 0, err
	}
	return after, checkTraffic(s.view, s.app)
}

// statusIn returns the app's status in another phase.
func (s *step) statusIn(phase appsleep.Phase, detail string) appsleep.Status {
	status := s.app.Status
	if status.Phase == "" || status.Phase.HoldsClients() != phase.HoldsClients() {
		status.Since = s.now
	}
	status.Phase = phase
	status.Detail = detail
	return status
}

func (s *step) enter(phase appsleep.Phase, detail string) {
	setStatus(&s.plan, s.app, s.statusIn(phase, detail))
}

func (s *step) clear() {
	s.forget(s.app.Key)
	setStatus(&s.plan, s.app, appsleep.Status{})
}

func setStatus(p *controllers.Plan, app sleeping.App, status appsleep.Status) {
	if status == app.Status {
		return
	}
	next := app.Value.DeepCopyObject().(fsm.Value)
	appsleep.SetStatus(next, status)
	p.UpdateStatus(app.Resource, next)
}
