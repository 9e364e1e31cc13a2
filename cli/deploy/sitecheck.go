package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

// This file measures a project's sites before and after a rollout.

const (
	// baselineRequests is how many requests each path gets before the rollout. If all of them are served, guard.Compare needs
	// only two samples that fail.
	baselineRequests = 12
	// baselineWait is how long a deploy waits for its baseline, which is a little longer than a measurement can take.
	baselineWait = holtapi.MaxSiteCheckTime + time.Second
	// probedStartTime is how long new pods may take to answer once their probes have passed.
	probedStartTime = 10 * time.Second
	// maxStopTime is a little longer than an old pod of a Compose service goes on serving.
	maxStopTime = 10 * time.Second
)

var errUnchecked = errors.New("the new release is running, but is unchecked and has not been saved, because the check of the sites was " +
	"interrupted: run the command again to check it")

// siteScope says what a deploy measures.
type siteScope struct {
	// sites are the project's Ingresses and routes whose hosts it serves both before and after the deploy.
	sites []object
	// services may get Holt's own requests.
	services []object
	// hasExemptions is set if some of the project's services may fail.
	hasExemptions bool
}

// baseline is how the sites answered before a deploy.
type baseline struct {
	// Services are those of that deploy, as in history.Unfinished.
	Services []string              `json:"services"`
	Paths    []holtapi.CheckedPath `json:"paths"`
}

// siteScope returns a scope without sites if the deploy has nothing to check.
func (p *planner) siteScope() (scope siteScope) {
	var exempt, spared, changed []object
	for _, s := range p.steps() {
		if !isWorkload(s.object) {
			continue
		}
		if s.optsOut() || isScaledToZero(s.object) {
			exempt = append(exempt, s.object)
		}
		if !guard.AllowsChecks(s.object.GetAnnotations()) {
			spared = append(spared, s.object)
		}
		if s.action != leavesAlone {
			changed = append(changed, s.object)
		}
	}
	isGuarded := func(u object) bool { return !slices.Contains(exempt, u) }
	onlyExemptChange := len(changed) > 0 && !slices.ContainsFunc(changed, isGuarded)
	writesNothing := len(objectsOf(p.steps(), leavesAlone)) == len(p.steps()) && len(p.retirable()) == 0
	isHarmless := (onlyExemptChange || writesNothing) && p.project.history.baselineFor(p.selection) == nil
	if !p.hasVerdicts || p.skipsTrials || isHarmless {
		return scope
	}
	scope.hasExemptions = len(exempt) > 0
	spared = append(spared, exempt...)
	members := p.live.members(p.project.record)
	for _, u := range members {
		isSuccessor := func(other object) bool { return sharesHost(u, other) }
		if is(u, apply.Ingress, routeKind) && (!slices.Contains(p.toPrune(), u) || slices.ContainsFunc(p.objects(), isSuccessor)) {
			scope.sites = append(scope.sites, u)
		}
	}
	for _, u := range objectsOf(p.steps(), creates) {
		if slices.ContainsFunc(members, func(other object) bool { return sharesHost(u, other) }) {
			scope.sites = append(scope.sites, u)
		}
	}
	for _, u := range inOrder(byKey(append(members, p.objects()...))) {
		isSelected := func(workload object) bool { return selects(u, workload) }
		if is(u, apply.Service) && !slices.ContainsFunc(spared, isSelected) {
			scope.services = append(scope.services, u)
		}
	}
	return scope
}

// has reports whether a path belongs to the scope. A path that has had only visitors may lead to an exempt service.
func (s siteScope) has(path holtapi.CheckedPath) bool {
	isItsSite := func(u object) bool { return isSiteOf(u, path.Target) }
	return slices.ContainsFunc(s.sites, isItsSite) && (path.Own.Total > 0 || !s.hasExemptions)
}

// askSites has the cluster count the visitors' requests in a namespace for a moment, and send some of its own to each path.
func (d *Deployed) askSites(ctx context.Context, scope siteScope, namespace string, requests int) (check holtapi.SiteCheck, err error) {
	services := sets.New[string]()
	for _, u := range scope.services {
		if u.GetNamespace() == namespace {
			services.Insert(u.GetName())
		}
	}
	query := url.Values{"namespace": {namespace}, "service": sets.List(services), "requests": {strconv.Itoa(requests)}}
	err = d.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathSiteCheck, Query: query.Encode()}, &check)
	return check, err
}

// stoppingInUse names the workloads whose old pods may still answer through a proxy of the project.
func (d *Deployed) stoppingInUse(ctx context.Context, scope siteScope, workloads []object) []string {
	live := d.state()
	if len(scope.stoppingBehind(workloads, live, nil)) == 0 {
		return nil
	}
	unused := sets.New[key]()
	for _, namespace := range namespacesOf(workloads) {
		check, _ := d.askSites(ctx, scope, namespace, 0) // after an error, all pods count as in use
		for _, name := range check.UnusedPods {
			unused.Insert(key{apply.Pod, namespace, name})
		}
	}
	return scope.stoppingBehind(workloads, live, unused)
}

// measureSites returns how the paths of the scope answer.
func (d *Deployed) measureSites(ctx context.Context, scope siteScope, requests int) ([]holtapi.CheckedPath, error) {
	namespaces := namespacesOf(scope.sites)
	checks := make([]holtapi.SiteCheck, len(namespaces))
	err := together(namespaces, func(i int, namespace string) (err error) {
		checks[i], err = d.askSites(ctx, scope, namespace, requests)
		return err
	})
	var paths []holtapi.CheckedPath
	for _, check := range checks {
		hasOwn := slices.ContainsFunc(check.Paths, func(path holtapi.CheckedPath) bool { return path.Own.Total > 0 })
		if err == nil && check.Incomplete != "" && !hasOwn {
			err = fmt.Errorf("no node could send requests to them: %s", check.Incomplete)
		}
		paths = append(paths, check.Paths...)
	}
	return slices.DeleteFunc(paths, func(path holtapi.CheckedPath) bool { return !scope.has(path) }), err
}

// startBaseline begins to measure the sites. The step that it returns waits for the result, and saves it. A deploy that follows
// one that has failed or was interrupted uses the earlier baseline instead, because the sites may have been broken since.
func (d *Deployed) startBaseline(ctx context.Context, p *planner, scope siteScope) (save func(context.Context) error) {
	if len(scope.sites) == 0 || d.history.baselineFor(p.selection) != nil {
		return nil
	}
	measure := func() ([]holtapi.CheckedPath, error) { return d.measureSites(ctx, scope, baselineRequests) }
	workloads := slices.DeleteFunc(p.live.members(p.project.record), func(u object) bool { return !isWorkload(u) })
	stopping := func() []string { return d.stoppingInUse(ctx, scope, workloads) }
	wereStopping := scope.stoppingBehind(workloads, p.live, nil)
	await := measureAhead(measure)
	return func(ctx context.Context) error {
		paths, failure := await()
		// Right after a rollback, the pods of the rejected release may have given the bad answers.
		hasBadAnswers := func(path holtapi.CheckedPath) bool { return path.Own.Served() < path.Own.Total }
		if len(wereStopping) > 0 && slices.ContainsFunc(paths, hasBadAnswers) {
			d.say("Waiting for the old pods of %s to stop, to measure the sites without them.", strings.Join(wereStopping, ", "))
			if !awaitNone(ctx, stopping, time.Now().Add(min(d.Patience, maxStopTime))) {
				return ctx.Err()
			}
			paths, failure = measureAhead(measure)()
		}
		if woken := wokenSince(workloads, d.state()); len(woken) > 0 && slices.ContainsFunc(paths, isStarting) {
			d.say("Waiting up to %s for %s to wake, to measure the sites before the rollout.", d.Patience, strings.Join(woken, ", "))
			deadline := time.Now().Add(d.Patience)
			for slices.ContainsFunc(paths, isStarting) && time.Now().Before(deadline) && sleep.For(ctx, sampleInterval) {
				paths, failure = measureAhead(measure)()
			}
		}
		if failure != nil && ctx.Err() == nil {
			d.say("Note: the sites will not be checked after the rollout: %v", failure)
		}
		if failure != nil {
			return nil
		}
		paths = d.workingPaths(paths)
		if len(paths) == 0 {
			return nil
		}
		p.ownBaseline = &baseline{Services: p.selection.names(), Paths: paths}
		d.history.Baseline = cmp.Or(d.history.Baseline, p.ownBaseline)
		return d.saveHistory(ctx)
	}
}

// wokenSince names the workloads that could not serve because they slept, and that something has woken since. Behind a proxy, Holt's
// own requests do that.
func wokenSince(workloads []object, now state) (woken []string) {
	for _, u := range workloads {
		wasSleeping := sleepPhase(u).HoldsClients() || sleepPhase(u) == appsleep.Waking
		if live := now.get(u); wasSleeping && live != nil && !isAsleep(live) {
			woken = append(woken, serviceName(u))
		}
	}
	return woken
}

// isStarting reports whether a path has served none of Holt's own requests, and fails as if its app did not listen yet.
func isStarting(path holtapi.CheckedPath) bool {
	return path.Own.Served() == 0 && slices.Contains(startingOutcomes, path.Outcomes.Commonest(nodestats.Outcome.IsFailure))
}

// measureAhead starts a measurement in the background, and returns a function that waits for its result.
func measureAhead(measure func() ([]holtapi.CheckedPath, error)) (await func() ([]holtapi.CheckedPath, error)) {
	var paths []holtapi.CheckedPath
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		paths, err = measure()
	}()
	return func() ([]holtapi.CheckedPath, error) {
		select {
		case <-done:
			return paths, err
		case <-time.After(baselineWait):
			return nil, fmt.Errorf("the cluster has not measured them within %s", baselineWait)
		}
	}
}

// workingPaths returns the paths that have served a request, and mentions the others. It keeps quiet about one that only declines
// Holt's requests, as the root of an API does, unless that leaves nothing to check.
func (d *Deployed) workingPaths(paths []holtapi.CheckedPath) []holtapi.CheckedPath {
	servesNothing := func(path holtapi.CheckedPath) bool { return path.Own.Served()+path.Visitors.Served() == 0 }
	working := slices.DeleteFunc(slices.Clone(paths), servesNothing)
	var unchecked []string
	for _, path := range paths {
		if servesNothing(path) && (path.Own.Failed > 0 || len(working) == 0) {
			unchecked = append(unchecked, pathName(path.Target))
		}
	}
	if len(unchecked) > 0 {
		d.say("Note: %s will not be checked after the rollout, because no request was served there before it.", strings.Join(unchecked, ", "))
	}
	return working
}

// baseline returns how the sites answered before the deploy, or nil if that is unknown.
func (p *planner) baseline() *baseline {
	return cmp.Or(p.ownBaseline, p.project.history.baselineFor(p.selection))
}

// checkSites fails with a rejection if the sites work worse than they did before the rollout.
func (d *Deployed) checkSites(ctx context.Context, p *planner, scope siteScope) error {
	before := p.baseline()
	if before == nil || len(scope.sites) == 0 {
		return nil
	}
	judge := siteJudge{Options: d.Options, before: before.Paths, startTime: d.Patience, stopTime: min(d.Patience, maxStopTime),
		probeAdvice: p.probeAdvice(), logsCommand: d.logsCommand(p.changedServices())}
	if judge.probeAdvice == "" {
		judge.startTime = min(d.Patience, probedStartTime)
	}
	judge.measure = func(ctx context.Context, requests int) ([]holtapi.CheckedPath, error) {
		return d.measureSites(ctx, scope, requests)
	}
	judge.stopping = func() []string { return d.stoppingInUse(ctx, scope, p.changedServices()) }
	judge.isNew = func(target nodestats.Target) bool { return !p.declaredBefore(target) }
	judge.expectsResult = func(target nodestats.Target) bool { return scope.requests(target, d.state()) }
	err := judge.run(ctx)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return errUnchecked
	}
	return err
}

// logsCommand returns the command that prints the logs of some services, or of all if there are none.
func (d *Deployed) logsCommand(services []object) string {
	names := sets.New[string]()
	for _, u := range services {
		names.Insert(serviceName(u))
	}
	return d.projectCommand(strings.Join(append([]string{"logs"}, sets.List(names)...), " "))
}

// probeAdvice returns "" unless the deploy starts pods that have no probe.
func (p *planner) probeAdvice() string {
	var unprobed []string
	for _, s := range p.steps() {
		if s.startsUnprobedPods() {
			unprobed = append(unprobed, serviceName(s.object))
		}
	}
	if len(unprobed) == 0 {
		return ""
	}
	fix := "a readiness probe"
	if p.isCompose {
		fix = "expose or a healthcheck"
	}
	return fmt.Sprintf("Note: the new pods of %s may not be listening yet. Add %s, so that an old pod stays until the new one listens.",
		strings.Join(unprobed, ", "), fix)
}

// startsUnprobedPods reports whether a workload's new pods may count as ready before they listen.
func (s *step) startsUnprobedPods() bool {
	lacksProbe := func(c corev1.Container) bool { return c.ReadinessProbe == nil && c.StartupProbe == nil }
	return s.changesService() && slices.ContainsFunc(typedPodSpec(s.object).Containers, lacksProbe)
}

// changesService reports whether a step creates or changes a long-running workload.
func (s *step) changesService() bool {
	return isWorkload(s.object) && !is(s.object, apply.Job) && s.action != leavesAlone && s.action != deletes
}
