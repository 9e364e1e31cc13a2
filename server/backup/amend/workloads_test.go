package amend_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend"
	"github.com/holt-project/holt/server/objects/jobutil"
)

// workloads describes the pods, Jobs, CronJobs and role bindings, and any Node that base lacks.
func workloads(v fsm.View) string {
	var parts []string
	for o := range v.All() {
		switch obj := o.Value.(type) {
		case *corev1.Pod:
			text := obj.Name + "@" + obj.Spec.NodeName
			if obj.DeletionTimestamp != nil {
				text += fmt.Sprint("!", *obj.DeletionGracePeriodSeconds)
			}
			parts = append(parts, text+string(obj.Status.Phase))
		case *corev1.Node:
			if obj.Name == "c" {
				parts = append(parts, "node-c")
			}
		case *batchv1.Job:
			parts = append(parts, fmt.Sprintf("%s:finished=%t,suspended=%t", obj.Name, jobutil.End(&obj.Status) != nil, obj.Spec.Suspend != nil))
		case *batchv1.CronJob:
			parts = append(parts, fmt.Sprint("cron:", now.Sub(obj.Status.LastScheduleTime.Time).Hours()))
		case *rbacv1.RoleBinding:
			for _, subject := range obj.Subjects {
				parts = append(parts, subject.Name)
			}
		}
	}
	return strings.Join(parts, " ")
}

type workloadTest struct {
	name            string
	backup, present state
	want            string
}

func checkWorkloads(t *testing.T, tests []workloadTest) {
	for _, test := range tests {
		if view, _ := restore(t, test.backup, test.present); workloads(view) != test.want {
			t.Errorf("%s: got %q, want %q", test.name, workloads(view), test.want)
		}
	}
}

func pod(name, node string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: meta("shop", name), Spec: corev1.PodSpec{NodeName: node, TerminationGracePeriodSeconds: new(int64(60))}}
}

func recreated[T fsm.Value](obj T) T {
	obj.SetUID("recreated")
	return obj
}

func TestRunningPodsStayOrGetTheirGracePeriod(t *testing.T) {
	db := func(node string) *corev1.Pod { return owned(pod("db-0", node), "StatefulSet", "db") }
	mounting := func(p *corev1.Pod) *corev1.Pod {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claimName}}
		p.Spec.Volumes = []corev1.Volume{{VolumeSource: source}}
		return p
	}
	subnet := func(name string) *corev1.Node {
		return with(silentNode(name), func(n *corev1.Node) { n.Spec.PodCIDRs = []string{"10.0.1.0/24"} })
	}
	finished := with(pod("task", "a"), func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	elsewhere := with(db("a"), func(p *corev1.Pod) { p.Namespace = "new" })
	checkWorkloads(t, []workloadTest{
		{"replaced on another node", state{db("a")}, state{recreated(db("b"))}, "db-0@b"},
		{"deleted since", state{db("a")}, state{}, ""},
		{"a newer bare pod", state{}, state{pod("task", "a")}, "task@a!60"},
		{"a deleted bare pod", state{pod("task", "a")}, state{}, "task@a"},
		{"a bare pod that has finished", state{pod("task", "")}, state{finished}, "task@aSucceeded"},
		{"a bare pod whose name is taken", state{pod("task", "a")}, state{recreated(pod("task", "b"))}, "task@a"},
		{"a newer namespace", state{}, state{namespace("new"), elsewhere}, "db-0@a!60"},
		{"a namesake of the namespace", state{}, state{recreated(namespace("shop")), db("a")}, ""},
		{"the same volume", state{claim(), local("a")}, state{claim(), local("a"), mounting(db("a"))}, "db-0@a"},
		{"a newer volume", state{}, state{claim(), local("a"), mounting(db("a"))}, "db-0@a!60"},
		{"a volume that has moved", state{claim(), local("a")}, state{claim(), local("b"), mounting(db("b"))}, "db-0@b!60"},
		{"a failover", state{claim(), sized(), record("a", "b")}, state{claim(), sized(), record("b", "a"), mounting(db("b"))}, "db-0@b!60"},
		{"a newer node", state{}, state{subnet("c"), db("c")}, "node-c db-0@c"},
		{"a newer node whose subnet is taken", state{subnet("a")}, state{subnet("c"), db("c")}, "db-0@c"},
		{"another cluster", state{db("a")}, state{otherCluster()}, "db-0@a"},
		{"no cluster", state{db("a")}, nil, "db-0@a"},
	})
}

func TestNoFinishedWorkIsRepeated(t *testing.T) {
	// The CronJob runs at noon, and now is midnight.
	cron := func(hoursAgo time.Duration) *batchv1.CronJob {
		return &batchv1.CronJob{ObjectMeta: meta("shop", "bill"), Spec: batchv1.CronJobSpec{Schedule: "0 12 * * *"},
			Status: batchv1.CronJobStatus{LastScheduleTime: new(metav1.NewTime(now.Add(-hoursAgo * time.Hour)))}}
	}
	job := func() *batchv1.Job { return &batchv1.Job{ObjectMeta: meta("shop", "job")} }
	done := with(job(), func(j *batchv1.Job) {
		j.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	})
	run := owned(job(), "CronJob", "bill")
	worker := owned(pod("worker", "a"), "Job", "job")
	checkWorkloads(t, []workloadTest{
		{"a run since", state{cron(36)}, state{cron(12)}, "cron:12"},
		{"a run that is still owed", state{cron(36)}, state{cron(36)}, "cron:36"},
		{"a deleted CronJob", state{cron(36)}, state{}, "cron:0"},
		{"no cluster", state{cron(36)}, nil, "cron:0"},
		{"no cluster, and suspended", state{with(cron(36), func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })}, nil, "cron:36"},
		{"no cluster, and nothing is due", state{cron(12)}, nil, "cron:12"},
		{"a run in progress", state{cron(36)}, state{cron(12), run, worker}, "cron:12 job:finished=false,suspended=false worker@a"},
		{"a run that is gone", state{cron(12), run, worker}, state{cron(12)}, "cron:12"},
		{"a run without a cluster", state{cron(12), run, worker}, nil, "cron:12"},
		{"a Job that has finished", state{job(), worker}, state{done}, "job:finished=true,suspended=false"},
		{"a Job that is gone", state{job(), worker}, state{}, "job:finished=false,suspended=true"},
		{"a finished Job that is gone", state{done}, state{}, "job:finished=true,suspended=false"},
		{"a Job without a cluster", state{job()}, nil, "job:finished=false,suspended=false"},
	})
}

func TestRevokedAccessStaysRevoked(t *testing.T) {
	bob := rbacv1.Subject{Kind: rbacv1.UserKind, Name: "bob"}
	app := rbacv1.Subject{Kind: rbacv1.ServiceAccountKind, Namespace: "shop", Name: "app"}
	ci := rbacv1.Subject{Kind: rbacv1.ServiceAccountKind, Namespace: "tools", Name: "ci"}
	bind := func(role string, subjects ...rbacv1.Subject) *rbacv1.RoleBinding {
		return &rbacv1.RoleBinding{ObjectMeta: meta("shop", "team"), RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: role}, Subjects: subjects}
	}
	all := state{bind("edit", bob, app, ci)}
	checkWorkloads(t, []workloadTest{
		{"created again", all, state{recreated(bind("edit", bob, app, ci))}, "bob app ci"},
		{"deleted", all, state{}, ""},
		{"a lost subject", all, state{bind("edit", app, ci)}, "app ci"},
		{"another role", all, state{bind("view", bob, app, ci)}, ""},
		{"a namespace that is being deleted", all, state{deleting(namespace("shop"))}, "app"},
		{"a namesake of the namespace", all, state{recreated(namespace("shop"))}, "app"},
		{"another cluster", all, state{otherCluster()}, "bob app ci"},
		{"no cluster", all, nil, "bob app ci"},
	})

	present := viewOf(t, state{bind("edit", app)}.encode(t))
	result, err := amend.Backup(all.encode(t), &present, amend.Options{RoleBindings: true}, now)
	testkit.Must(t, err)
	_, changed := result.Changes[keyOf(all[0])]
	if listed := fmt.Sprint(result.Plan.RoleBindings); changed || listed != "[{shop team ClusterRole/edit [User/bob ServiceAccount/tools/ci]}]" {
		t.Errorf("when asked for, the binding is listed as %s, and changed is %t", listed, changed)
	}
}
