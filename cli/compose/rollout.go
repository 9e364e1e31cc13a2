package compose

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// Kubernetes' defaults for the retries of a Job, and for the seconds in which a rollout must make progress.
const (
	defaultRetries  = 6
	defaultDeadline = 600
)

// FailureActionAnnotation has the value FailureActionPause on a workload that keeps holt deploy from rolling a rejected release back.
const (
	FailureActionAnnotation = "holt.dev/failure-action"
	FailureActionPause      = "pause"
)

// mode chooses the kind of workload.
// An unsupported mode leaves the kind unset, and is recorded as an error that makes Load fail.
func (s *service) mode() {
	at, policy, retries := s.restartPolicy()
	mode := cmp.Or(s.Deploy.Mode, "replicated")
	switch {
	case s.isScheduled(), mode == "replicated-job", mode == "replicated" && s.awaited(types.ServiceConditionCompletedSuccessfully):
		s.w.kind = job
	case mode == "replicated" && policy == "no" && s.staysJob():
		s.w.kind = job
		at.note("the service has no port and does not restart, so it runs once, as a Job: remove this key if the service should keep running")
	case mode == "replicated":
		s.w.kind = deployment
	case mode == "global" && len(s.claims) == 0 && !s.awaited(types.ServiceConditionCompletedSuccessfully):
		s.w.kind = daemonSet
	default:
		s.at("deploy", "mode").reject("Holt cannot run this service in %q mode: use \"replicated\" or \"replicated-job\", or use \"global\" without volumes", mode)
	}
	restartsAlways := !slices.Contains([]string{"", "no", "on-failure"}, policy)
	switch {
	case s.w.kind == job:
		s.pod.RestartPolicy = corev1.RestartPolicyNever
		s.w.retries = retries
		if retries == 0 && policy != "" && policy != "no" {
			s.w.retries = defaultRetries
		}
	case restartsAlways:
	case s.w.kind == deployment && len(s.listens) == 0:
		s.w.template.Annotations[composepod.MayFinishAnnotation] = "true"
		if policy == "no" || retries > 0 {
			at.noteAbout(informative, s.Name, "these services stay finished after an exit with 0, but are restarted after every crash: %s; "+
				"for a task that must not be retried, write deploy.mode: replicated-job")
		}
	case policy != "":
		at.noteAbout(informative, s.Name, "these services have ports or run on every node, so they are restarted whenever they exit: %s")
	}
	if n := cmp.Or(s.Scale, s.Deploy.Replicas); n != nil && s.w.kind == daemonSet {
		s.at("deploy", "mode").note("each node runs one pod, regardless of replicas")
	} else if n != nil {
		s.w.replicas = new(count(uint64(*n)))
	}
}

// staysJob reports whether a service with restart: "no" must remain the Job that v0.4.0 made of it. As a Deployment, a task that has
// completed would run again, and a cluster without the finish rule would repeat it forever.
func (s *service) staysJob() bool {
	serves := len(s.listens) > 0 || s.HealthCheck != nil || s.pod.HostNetwork ||
		s.awaited(types.ServiceConditionStarted) || s.awaited(types.ServiceConditionHealthy)
	isComplete := func(c batchv1.JobCondition) bool {
		return c.Type == batchv1.JobComplete && c.Status == corev1.ConditionTrue
	}
	hasCompleted := slices.ContainsFunc(s.t.cluster.Jobs, func(j *batchv1.Job) bool {
		isOwn := j.Labels[ServiceLabel] == s.w.name && metav1.GetControllerOf(j) == nil // and no run of a CronJob
		return isOwn && slices.ContainsFunc(j.Status.Conditions, isComplete)
	})
	return !serves && (s.t.cluster.LacksRules || hasCompleted)
}

func (s *service) awaited(condition string) bool {
	return slices.ContainsFunc(s.t.services, func(other *service) bool { return other.DependsOn[s.Name].Condition == condition })
}

// restartPolicy combines restart and deploy.restart_policy. retries is 0 if the file sets no limit.
// An unknown policy or a malformed retry limit is recorded as an error, so Load fails and discards the result.
func (s *service) restartPolicy() (at key, policy string, retries int32) {
	at = s.at("restart")
	policy, limit, _ := strings.Cut(s.Restart, ":")
	attempts, err := strconv.ParseUint(cmp.Or(limit, "0"), 10, 31)
	if p := s.Deploy.RestartPolicy; p != nil {
		at = s.at("deploy", "restart_policy")
		policy = cmp.Or(p.Condition, "any")
		attempts = valueOf(p.MaxAttempts)
	}
	switch {
	case policy == "":
		return at, "", 0
	case policy == "no", policy == "none":
		return at, "no", 0
	case err != nil, !slices.Contains([]string{"always", "any", "unless-stopped", "on-failure"}, policy):
		at.reject(`the policy is unknown: write "no", always, unless-stopped or on-failure`)
	case attempts > 0:
		return at, "on-failure", count(attempts)
	}
	return at, policy, 0
}

// strategy gives a service rolling updates, unless two of its pods would share a volume or a node's ports.
func (s *service) strategy() {
	update := valueOf(s.Deploy.UpdateConfig)
	at := s.at("deploy", "update_config")
	s.w.minReady = seconds(&update.Delay, 0)
	if wait := s.w.minReady + seconds(valueOf(s.HealthCheck).StartPeriod, 0); wait > 0 {
		s.w.deadline = new(defaultDeadline + wait)
	}
	needsVolumeAlone := (len(s.claims) > 0 || s.writesHostPath) && update.Order != "start-first"
	exclusive := needsVolumeAlone || s.hasImageVolumes || s.pod.HostNetwork
	switch {
	case s.w.kind == job || exclusive || update.Order == "stop-first":
		if update.Parallelism != nil || update.Order == "start-first" {
			at.note("the service gets no rolling updates: its old pods stop before its new pods start")
		}
	case update.Parallelism == nil:
		s.w.surge = 1
	default:
		s.w.surge = cmp.Or(count(*update.Parallelism), valueOf(s.w.replicas), 1) // 0 means all at once
	}
}

// guard translates failure_action and monitor. Without either, holt deploy chooses the guard. The plan warns if a guard that the
// file asks for cannot see the service's requests, or cannot compare two versions.
func (s *service) guard() {
	update := valueOf(s.Deploy.UpdateConfig)
	at := s.at("deploy", "update_config")
	action := update.FailureAction
	canBeTried := s.w.kind == deployment && s.w.surge > 0
	switch {
	case !slices.Contains([]string{"", "rollback", FailureActionPause, "continue"}, action):
		at.at("failure_action").reject("the action is unknown: write rollback, pause or continue")
	case s.w.kind == job && action != "":
		at.at("failure_action").noteIgnored("the service runs once, so there is no old version to keep")
	case action == "continue":
		s.w.annotations[guard.Annotation] = "false"
		if update.Monitor > 0 {
			at.at("monitor").noteIgnored("with failure_action: continue, a new version gets no trial")
		}
	case update.Monitor > 0 && (canBeTried || action == "rollback"):
		s.w.annotations[guard.Annotation] = time.Duration(update.Monitor).String()
	case update.Monitor > 0:
		at.at("monitor").noteIgnored("only a replicated service with rolling updates gets a trial")
	case action == "rollback":
		s.w.annotations[guard.Annotation] = "true"
	}
	if action == FailureActionPause && s.w.kind != job {
		s.w.annotations[FailureActionAnnotation] = action
	}
}

// order gives the service the stage after its last dependency.
func (s *service) order() {
	if s.w.stage > 0 {
		return
	}
	s.w.stage = 1
	s.visiting = true
	for _, name := range sorted(s.DependsOn) {
		other := s.t.byName[name]
		at := s.at("depends_on", name)
		switch {
		case other == nil && s.DependsOn[name].Required:
			at.reject("no active service has this name: correct it, or select its profile")
		case other == nil:
		case other.isScheduled():
			at.reject("%s runs on a schedule, so no service can wait for it: remove this dependency", name)
		case other.visiting:
			at.reject("the services wait for each other: remove one dependency")
		default:
			other.order()
			s.follow(at, other)
		}
	}
	s.visiting = false
	s.t.out.workloads = append(s.t.out.workloads, s.w)
}

func (s *service) follow(at key, other *service) {
	s.w.stage = max(s.w.stage, other.w.stage+1)
	s.w.dependsOn = append(s.w.dependsOn, other.Name)
	dependency := s.DependsOn[other.Name]
	if dependency.Restart {
		s.w.restartsWith = append(s.w.restartsWith, other.Name)
	}
	if dependency.Condition == types.ServiceConditionHealthy {
		s.awaitHealth(at, other, dependency.Required)
	}
}

func count(n uint64) int32 { return int32(min(n, math.MaxInt32)) }
