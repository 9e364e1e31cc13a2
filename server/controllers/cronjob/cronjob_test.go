package cronjob_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/cronjob"
)

// world has one CronJob, in a bubble: it is midnight, and time passes when the test says so.
type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func inWorld(t *testing.T, schedule string, change func(*batchv1.CronJobSpec), test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		template := ct.Template(nil, "app")
		template.Spec.RestartPolicy = corev1.RestartPolicyNever
		cj := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: "tick"}, Spec: batchv1.CronJobSpec{Schedule: schedule}}
		cj.Spec.JobTemplate.Spec.Template = template
		cj.Spec.JobTemplate.Labels = map[string]string{"app": "tick"}
		if change != nil {
			change(&cj.Spec)
		}
		c.Create(cj)
		w := &world{c, t, c.Loop(cronjob.New())}
		w.Settle(nil, w.loop)
		test(w)
	})
}

// pass lets time pass in steps no longer than a timer of the loop.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	end := time.Now().Add(d)
	for next := w.loop.Next(); !next.IsZero() && !next.After(end); next = w.loop.Next() {
		time.Sleep(time.Until(next))
		w.Settle(nil, w.loop)
	}
	time.Sleep(time.Until(end))
	w.Settle(nil, w.loop)
}

func (w *world) status() batchv1.CronJobStatus {
	return ct.Get[*batchv1.CronJob](w.Cluster, "tick").Status
}

// starts are the minutes of the jobs that there are.
func (w *world) starts() (minutes []string) {
	for _, j := range ct.List[*batchv1.Job](w.Cluster) {
		at, err := time.Parse(time.RFC3339, j.Annotations[batchv1.CronJobScheduledTimestampAnnotation])
		if err != nil || j.Name != fmt.Sprintf("tick-%d", at.Unix()/60) || j.Labels["app"] != "tick" {
			w.t.Fatalf("job %s, labels %v: %v", j.Name, j.Labels, err)
		}
		minutes = append(minutes, at.Format("15:04"))
	}
	return minutes
}

func (w *world) started(want ...string) {
	w.t.Helper()
	if got := w.starts(); !slices.Equal(got, want) {
		w.t.Fatalf("started %v, want %v", got, want)
	}
}

// end ends the job of a minute.
func (w *world) end(index int, how batchv1.JobConditionType) {
	w.t.Helper()
	name := ct.List[*batchv1.Job](w.Cluster)[index].Name
	ct.EditStatus(w.Cluster, name, func(j *batchv1.Job) {
		now := metav1.Now()
		interim := batchv1.JobFailureTarget
		j.Status.StartTime = &now
		if how == batchv1.JobComplete {
			interim = batchv1.JobSuccessCriteriaMet
			j.Status.CompletionTime = &now
		}
		for _, c := range []batchv1.JobConditionType{interim, how} {
			j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{Type: c, Status: corev1.ConditionTrue, LastTransitionTime: now})
		}
	})
	w.Settle(nil, w.loop)
}

func TestStartsInTime(t *testing.T) {
	inWorld(t, "*/5 * * * *", nil, func(w *world) {
		w.pass(5*time.Minute - time.Second)
		w.started()
		w.pass(time.Second)
		w.started("00:05")
		s := w.status()
		if len(s.Active) != 1 || s.LastScheduleTime.UTC().Format("15:04") != "00:05" {
			t.Fatalf("status %+v", s)
		}
		w.pass(10 * time.Minute)
		w.started("00:05", "00:10", "00:15")
		w.end(1, batchv1.JobComplete)
		if s := w.status(); len(s.Active) != 2 || s.LastSuccessfulTime == nil {
			t.Fatalf("status %+v", s)
		}
		w.Idle(w.loop)
	})
}

func TestTimeZone(t *testing.T) {
	inWorld(t, "0 9 * * *", func(s *batchv1.CronJobSpec) { s.TimeZone = ptr.To("Asia/Tokyo") }, func(w *world) {
		w.pass(24 * time.Hour)
		w.started("09:00")
		if got := w.status().LastScheduleTime.UTC(); !got.Equal(time.Date(2000, 1, 2, 0, 0, 0, 0, time.UTC)) {
			t.Fatalf("started at %s", got)
		}
	})
}

func TestConcurrency(t *testing.T) {
	for policy, want := range map[batchv1.ConcurrencyPolicy][]string{
		batchv1.AllowConcurrent:   {"00:01", "00:02"},
		batchv1.ForbidConcurrent:  {"00:01"},
		batchv1.ReplaceConcurrent: {"00:02"},
	} {
		inWorld(t, "* * * * *", func(s *batchv1.CronJobSpec) { s.ConcurrencyPolicy = policy }, func(w *world) {
			w.pass(150 * time.Second)
			w.started(want...)
			if s := w.status(); len(s.Active) != len(want) {
				t.Fatalf("%s: status %+v", policy, s)
			}
			if policy == batchv1.ForbidConcurrent { // what waited starts when it may
				w.end(0, batchv1.JobComplete)
				w.started("00:01", "00:02")
			}
		})
	}
}

func TestSuspendAndDeadline(t *testing.T) {
	for deadline, want := range map[int64][]string{30: nil, 90: {"01:00"}} {
		inWorld(t, "0 * * * *", func(s *batchv1.CronJobSpec) {
			s.Suspend = ptr.To(true)
			s.StartingDeadlineSeconds = &deadline
		}, func(w *world) {
			w.pass(61 * time.Minute)
			w.started()
			ct.Edit(w.Cluster, "tick", func(c *batchv1.CronJob) { c.Spec.Suspend = ptr.To(false) })
			w.Settle(nil, w.loop)
			w.started(want...)
			w.pass(time.Hour)
			w.started(append(want, "02:00")...)
		})
	}
}

// Of many starts that were missed, the last one is made up for.
func TestMissedStarts(t *testing.T) {
	inWorld(t, "*/7 8-18 * * *", func(s *batchv1.CronJobSpec) { s.Suspend = ptr.To(true) }, func(w *world) {
		w.pass(30*24*time.Hour + 12*time.Hour + time.Minute)
		ct.Edit(w.Cluster, "tick", func(c *batchv1.CronJob) { c.Spec.Suspend = ptr.To(false) })
		w.Settle(nil, w.loop)
		w.started("12:00")
		if !slices.ContainsFunc(ct.List[*corev1.Event](w.Cluster), func(e *corev1.Event) bool { return e.Reason == "TooManyMissedTimes" }) {
			t.Error("nobody is warned")
		}
	})
}

// A pause that is longer than the usual one, as a weekend, hides no start, and of those before it one is made up for.
func TestMissedStartsBeforeAPause(t *testing.T) {
	inWorld(t, "*/5 9-17 * * 1-5", func(s *batchv1.CronJobSpec) { s.Suspend = ptr.To(true) }, func(w *world) {
		w.pass(7*24*time.Hour + 8*time.Hour) // it began on a Saturday
		ct.Edit(w.Cluster, "tick", func(c *batchv1.CronJob) { c.Spec.Suspend = ptr.To(false) })
		w.Settle(nil, w.loop)
		w.started("17:55")
	})
}

func TestHistory(t *testing.T) {
	inWorld(t, "* * * * *", func(s *batchv1.CronJobSpec) {
		s.SuccessfulJobsHistoryLimit = ptr.To[int32](1)
		s.FailedJobsHistoryLimit = ptr.To[int32](0)
	}, func(w *world) {
		w.pass(3 * time.Minute)
		w.end(0, batchv1.JobComplete)
		w.started("00:01", "00:02", "00:03")
		w.end(1, batchv1.JobFailed)
		w.started("00:01", "00:03")
		w.pass(time.Second)
		w.end(1, batchv1.JobComplete)
		w.started("00:03")
		if s := w.status(); len(s.Active) != 0 {
			t.Fatalf("status %+v", s)
		}
	})
}

// A leader that ends between the start of a job and the status that tells of it does not make the next one start it again,
// even if the job has gone by then.
func TestNothingStartsTwice(t *testing.T) {
	inWorld(t, "* * * * *", nil, func(w *world) {
		time.Sleep(time.Minute)
		w.loop.Step() // the job is there, and the status does not know
		w.started("00:01")
		w.loop = w.Loop(cronjob.New())
		w.Settle(nil, w.loop)
		w.started("00:01")
		w.Remove(ct.List[*batchv1.Job](w.Cluster)[0])
		w.Settle(nil, w.loop)
		w.started()
		if s := w.status(); len(s.Active) != 0 {
			t.Fatalf("status %+v", s)
		}
		w.pass(time.Minute)
		w.started("00:02")
	})
}

func TestAJobThatCannotBeCreatedIsTriedAgain(t *testing.T) {
	inWorld(t, "* * * * *", nil, func(w *world) {
		time.Sleep(time.Minute)
		w.Refuse = func(ops []fsm.Op) error {
			if strings.HasPrefix(ops[0].Resource, "jobs") {
				return fmt.Errorf("out of quota")
			}
			return nil
		}
		w.loop.Step()
		w.Refuse = nil
		w.Settle(nil, w.loop)
		w.started("00:01")
	})
}
