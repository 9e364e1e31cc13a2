package observer_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/cronjob"
	"github.com/holt-project/holt/server/controllers/definitions"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

func (w *world) addCronJob(policy string) {
	w.Controllers = append(w.Controllers, w.Loop(cronjob.New()))
	w.Add("cronjobs.batch", "default/backup", `spec: {schedule: "* * * * *", concurrencyPolicy: `+policy+`,
		jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: main, image: dump}]}}}}}`)
}

// nextMinute lets the CronJob start its next Job, and returns the newest Job.
func (w *world) nextMinute() *batchv1.Job {
	w.elapse(time.Minute)
	w.Run()
	all := controllertest.List[*batchv1.Job](w.Cluster.Cluster)
	newest := all[len(all)-1]
	newest.Status.Active = 1
	w.Put(newest)
	return newest
}

func (w *world) finish(job *batchv1.Job, result batchv1.JobConditionType) {
	job.Status = batchv1.JobStatus{StartTime: new(job.CreationTimestamp),
		Conditions: []batchv1.JobCondition{{Type: result, Status: corev1.ConditionTrue, Message: "too many attempts"}}}
	if result == batchv1.JobComplete {
		job.Status.CompletionTime = new(metav1.Now())
	}
	w.Put(job)
	w.Run()
}

func TestACronJobThatHangs(t *testing.T) {
	for policy, want := range map[string]string{"Forbid": "later runs are skipped", "Replace": "were replaced before they could finish"} {
		withShop(t, func(w *world) {
			w.addCronJob(policy)
			w.nextMinute()
			w.nextMinute()
			w.wantProblems()
			w.nextMinute()
			job := w.nextMinute()
			w.wantProblems("^error failed cronjob/backup: has not succeeded yet: job/backup-.* is still running .*" + want)
			w.finish(job, batchv1.JobComplete)
			w.wantProblems()
		})
	}
}

func TestAJobThatStartsLateGetsItsFullTime(t *testing.T) {
	withShop(t, func(w *world) {
		w.addCronJob("Forbid")
		w.elapse(10 * time.Minute)
		w.nextMinute()
		w.elapse(50 * time.Second)
		w.wantProblems()
		w.elapse(2 * time.Minute)
		w.wantProblems("^error failed cronjob/backup: .*is still running")
	})
}

func TestACronJobStaysFailedUntilItSucceeds(t *testing.T) {
	withShop(t, func(w *world) {
		const failed = "^error failed cronjob/backup: .*has failed: too many attempts .* --from cronjob/backup .* last words of a deleted pod$"
		w.addCronJob("Allow")
		w.finish(w.nextMinute(), batchv1.JobFailed)
		w.wantProblems(failed)
		next := w.nextMinute()
		w.wantProblems(failed)
		w.finish(next, batchv1.JobComplete)
		w.wantProblems()
	})
}

func TestACronJobStaysFailedWhenItsJobIsDeleted(t *testing.T) {
	for end, want := range map[batchv1.JobConditionType][]string{
		batchv1.JobFailed:   {"^error failed cronjob/backup: .*has not succeeded, and its Job has been deleted"},
		batchv1.JobComplete: nil,
	} {
		withShop(t, func(w *world) {
			w.addCronJob("Allow")
			job := w.nextMinute()
			w.finish(job, end)
			w.Remove(controllertest.Get[*batchv1.Job](w.Cluster.Cluster, job.Name))
			w.elapse(time.Second)
			w.wantProblems(want...)
		})
	}
}

func TestARunThatARestoreHasSkippedHasNotFailed(t *testing.T) {
	withShop(t, func(w *world) {
		w.addCronJob("Allow")
		cron := controllertest.Get[*batchv1.CronJob](w.Cluster.Cluster, "backup").DeepCopy()
		cron.Status.LastScheduleTime = new(metav1.NewTime(time.Now().Truncate(time.Minute).Add(time.Second)))
		w.Put(cron)
		w.elapse(2 * time.Second)
		w.wantProblems()
	})
}

// addDatabase adds a custom resource that owns the shop.
func (w *world) addDatabase() (setStatus func(string)) {
	w.Controllers = append(w.Controllers, w.Loops(definitions.NewNaming(w.Kinds))...)
	w.Add(kinds.Definitions, "/databases.example.com", `spec: {group: example.com, scope: Namespaced, names: {plural: databases, kind: Database},
		versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}`)
	w.Run()
	controllertest.Edit(w.Cluster.Cluster, "shop", func(d *appsv1.Deployment) {
		d.OwnerReferences = []metav1.OwnerReference{{APIVersion: "example.com/v1", Kind: "Database", Name: "main", UID: "db"}}
	})
	return func(status string) {
		const resource = "custom:databases.example.com"
		op, err := writepath.CreateOp(w.Kinds.ByStore(resource),
			w.Object(resource, "default/main", `apiVersion: example.com/v1, kind: Database, metadata: {uid: db}, status: `+status))
		testkit.Must(w.t, err)
		if _, exists := w.Store.View().Get(op.Key()); exists {
			op.Verb = fsm.Update
		}
		results, err := w.Propose(w.t.Context(), []fsm.Op{op})
		testkit.Must(w.t, err)
		testkit.Must(w.t, results[0].Err)
	}
}

func TestTheStatusOfACustomResource(t *testing.T) {
	withShop(t, func(w *world) {
		setStatus := w.addDatabase()
		condition := func(kind, status, reason string, age time.Duration) string {
			return fmt.Sprintf(`{conditions: [{type: %s, status: "%s", reason: %s, message: no bucket, lastTransitionTime: "%s"}]}`,
				kind, status, reason, time.Now().Add(-age).Format(time.RFC3339))
		}
		const failing = "^error degraded databases.example.com/main: "
		const starting = "^warning progressing databases.example.com/main: "
		for status, want := range map[string][]string{
			condition("Ready", "True", "Done", time.Hour):                           nil,
			condition("Degraded", "False", "Fine", time.Hour):                       nil,
			condition("Ready", "False", "Suspended", time.Hour):                     nil,
			condition("Ready", "False", "NoSecret", time.Second):                    {starting},
			condition("Ready", "False", "Creating", 5*time.Minute):                  {starting},
			condition("Ready", "False", "Creating", time.Hour):                      {failing},
			condition("Ready", "False", "NoSecret", 2*time.Minute):                  {failing + "its condition Ready is False: NoSecret: no bucket"},
			condition("Ready", "False", "UploadFailed", time.Second):                {failing},
			condition("Stalled", "True", "Retries", time.Second):                    {failing},
			`{phase: Failed, message: no disk}`:                                     {failing + "its status is Failed: no disk"},
			`{phase: NoErrors}`:                                                     nil,
			`{state: FailoverReady}`:                                                nil,
			`{phase: ErrorsAreLogged, conditions: [{type: Ready, status: "True"}]}`: nil,
			`{phase: 3, conditions: [4, {type: 5}]}`:                                nil,
		} {
			setStatus(status)
			w.wantProblems(want...)
		}
		setStatus(condition("Ready", "False", "NoSecret", time.Hour))
		w.wantText(w.why(deployments, "shop", nil), true, `\(degraded\).*\n- error: databases.example.com/main: its condition Ready`)
		w.wantText(w.why(deployments, "shop", w.tenant(consoletest.ViewResources...)), false, "no bucket")
		w.Crash("default")
		w.wantProblems("deployment/shop: .*OOMKilled", "databases.example.com/main: .* <- default/deployment/shop$")
	})
}

func TestABuiltInMetricNeedsNoAdapter(t *testing.T) {
	for message, advice := range map[string]string{
		"a node has not reported its open requests and connections":         "bring that node back",
		"did not receive metrics for targeted pods (pods might be unready)": "why the workload has no running pod",
	} {
		withShop(t, func(w *world) {
			w.Put(w.Object("horizontalpodautoscalers.autoscaling", "default/shop", `spec: {scaleTargetRef: {kind: Deployment, name: shop}}, status: {conditions:
				[{type: ScalingActive, status: "False", message: "`+message+`", lastTransitionTime: "`+time.Now().Format(time.RFC3339)+`"}]}`))
			w.elapse(2 * time.Minute)
			w.wantProblems(`^warning at-risk horizontalpodautoscaler/shop: cannot scale: .* \| .*` + advice)
		})
	}
}

func TestAnAutoscalerThatCannotScale(t *testing.T) {
	withShop(t, func(w *world) {
		w.Put(w.Object("horizontalpodautoscalers.autoscaling", "default/shop", `spec: {scaleTargetRef: {kind: Deployment, name: shop}}, status: {conditions:
			[{type: ScalingActive, status: "False", message: missing request for cpu, lastTransitionTime: "`+time.Now().Format(time.RFC3339)+`"}]}`))
		w.wantProblems("^warning progressing horizontalpodautoscaler/shop")
		w.elapse(2 * time.Minute)
		w.wantProblems(`^warning at-risk horizontalpodautoscaler/shop: cannot scale: missing request for cpu \| give every container`)
		w.wantText(w.why(deployments, "shop", nil), true, "horizontalpodautoscaler/shop: cannot scale")
	})
}

func TestServicesThatSelectTheWrongPods(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add(deployments, "default/api", consoletest.Workload("api", 1))
		w.Add("services", "default/api", `spec: {selector: {app: apy}, ipFamilies: [IPv4], ports: [{port: 80}]}`)
		w.Add("services", "default/leftover", `spec: {selector: {app: gone}, ipFamilies: [IPv4], ports: [{port: 80}]}`)
		w.Add("pods", "default/debug", `metadata: {labels: {app: shop}}, spec: {containers: [{name: c, image: "registry.test/shell:1"}]}`)
		w.elapse(2 * time.Minute)
		w.wantProblems("^error down service/api: has no ready endpoint: no pod has the labels app=apy",
			"^warning at-risk ingress/shop: service/shop: its selector app=shop matches the pods of both", `service/leftover: .*\(advisory\)$`)
	})
}

func TestTwoAutoscalersOfOneWorkload(t *testing.T) {
	withShop(t, func(w *world) {
		for _, name := range []string{"cpu", "memory"} {
			w.Put(w.Object("horizontalpodautoscalers.autoscaling", "default/"+name, `spec: {scaleTargetRef: {kind: Deployment, name: shop}}`))
		}
		w.wantProblems("horizontalpodautoscaler/memory: horizontalpodautoscaler/cpu scales the same workload")
	})
}

func TestAnAddedContainerReadsAsSuch(t *testing.T) {
	withShop(t, func(w *world) {
		w.editShop(func(spec *corev1.PodSpec) {
			spec.Containers = append(spec.Containers, corev1.Container{Name: "proxy", Image: "proxy:1"})
		})
		w.elapse(time.Second)
		w.Crash("default")
		w.wantProblems(`deployment/shop container proxy added by "", rollout: true`)
	})
}

func TestAStuckJobDoesNotFailACronJobThatHasSucceededSince(t *testing.T) {
	withShop(t, func(w *world) {
		w.addCronJob("Allow")
		stuck := w.nextMinute()
		w.finish(w.nextMinute(), batchv1.JobComplete)
		owner := metav1.NewControllerRef(stuck, batchv1.SchemeGroupVersion.WithKind("Job"))
		w.Put(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "stuck", OwnerReferences: []metav1.OwnerReference{*owner}},
			Spec: corev1.PodSpec{NodeName: "gone"}})
		w.wantProblems("^warning at-risk cronjob/backup: last succeeded .*pod/stuck")
	})
}

func TestAServiceWithTheWrongProtocol(t *testing.T) {
	withShop(t, func(w *world) {
		w.cfg.Listens = func(_ context.Context, pod *corev1.Pod, _ uint16) (bool, error) { return pod.Name != "statsd", nil }
		w.Add("pods", "default/statsd", `metadata: {labels: {app: statsd}}, spec: {containers: [{name: c, image: i, ports: [{containerPort: 8125, protocol: UDP}]}]}`)
		w.Add("services", "default/statsd", `spec: {selector: {app: statsd}, ipFamilies: [IPv4], ports: [{port: 8125}]}`)
		w.elapse(2 * time.Minute)
		w.wantProblems(`^error down service/statsd: .* \| set the protocol of the Service's port to UDP`)
	})
}

func TestAStatefulSetWithTheWrongServiceName(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add("statefulsets.apps", "default/redis", strings.Replace(consoletest.Workload("redis", 1), "{", "{serviceName: redis, ", 1))
		w.Add("services", "default/headless", `spec: {clusterIP: None, selector: {app: redis}, ipFamilies: [IPv4]}`)
		w.elapse(2 * time.Minute)
		w.wantProblems(`statefulset/redis: .* names such as redis-0.headless do not resolve .*\(advisory\)$`)
	})
}
