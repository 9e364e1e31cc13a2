package probe_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/pods/probe"
)

// slowExec takes one time to start a command, and another to run it.
type slowExec struct{ start, run time.Duration }

func (r slowExec) Run(ctx context.Context, _ []string, _ int, started func()) (int, string, error) {
	sleep := func(d time.Duration) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	if err := sleep(r.start); err != nil {
		return 0, "", err
	}
	started()
	return 0, "", sleep(r.run)
}

func TestTheTimeoutOfACommandBeginsWithTheCommand(t *testing.T) {
	spec := &corev1.Probe{TimeoutSeconds: 3, ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"ping"}}}}
	for _, c := range []struct {
		exec    slowExec
		took    time.Duration
		failure string
	}{
		{slowExec{time.Minute, 2 * time.Second}, 62 * time.Second, ""},
		{slowExec{time.Minute, time.Hour}, 63 * time.Second, `command timed out: "ping" timed out after 3s`},
		{slowExec{time.Hour, 0}, 2 * time.Minute, `command timed out: "ping" did not start within 2m0s`},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got, err := probe.Check(t.Context(), spec, probe.Target{Container: &corev1.Container{}, Runner: c.exec})
			if err != nil || got.Output != c.failure || (got.Result == probe.Failure) != (c.failure != "") || time.Since(began) != c.took {
				t.Errorf("%v: %+v, %v after %s", c.exec, got, err, time.Since(began))
			}
		})
	}
}

func TestARequestWithoutAnAnswerTimesOut(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	get := &corev1.HTTPGetAction{Port: intstr.FromInt(silent.Addr().(*net.TCPAddr).Port)}
	got, err := probe.Check(ctx, &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get}},
		probe.Target{Container: &corev1.Container{}, PodIP: "127.0.0.1"})
	if err != nil || got.Result != probe.Failure || ctx.Err() != nil {
		t.Errorf("%+v, %v; the caller's context: %v", got, err, ctx.Err())
	}
}
