package alerts

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
)

func TestExactlyOneSurvivorReportsALostQuorum(t *testing.T) {
	candidate := func(name string, revision uint64) standing {
		return standing{Name: name, Candidate: true, Revision: revision}
	}
	for _, c := range []struct {
		name    string
		servers []standing
		want    []string
	}{
		{"alone", []standing{candidate("b", 5)}, []string{"b"}},
		{"the first name", []standing{candidate("b", 5), candidate("a", 5), candidate("c", 5)}, []string{"a"}},
		{"the newest settings", []standing{candidate("a", 4), candidate("b", 5)}, []string{"b"}},
		{"a has started without its state", []standing{{Name: "a"}, candidate("b", 5)}, []string{"b"}},
		{"a returns after b has reported", []standing{candidate("a", 5), {Name: "b", Claimed: true}}, nil},
		{"only a is cut off from the leader", []standing{candidate("a", 5), {Name: "b", HasLeader: true}}, nil},
	} {
		var got []string
		for i, self := range c.servers {
			if self.Candidate && shouldClaim(self, slices.Delete(slices.Clone(c.servers), i, i+1)) {
				got = append(got, self.Name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v report, want %v", c.name, got, c.want)
		}
	}
}

func TestTheValuesOfSecretsAreWithheld(t *testing.T) {
	c := controllertest.New(t)
	meta := metav1.ObjectMeta{Namespace: "default", Name: "postgres"}
	c.Put(&corev1.Secret{ObjectMeta: meta, Data: map[string][]byte{
		"user": []byte("postgres"), "password": []byte("hunter\"2\n"), "url": []byte("db://hunter\"2\n@host"), "debug": []byte("1"),
		"config": []byte("db:\n  password: indented")}})
	source := corev1.EnvFromSource{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "postgres"}}}
	c.Put(&corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{Containers: []corev1.Container{{EnvFrom: []corev1.EnvFromSource{source}}}}})
	const text = `pod/postgres: exit code 1: exec: "migrate db://hunter\"2\n@host": not found; probe failed: hunter"2; "db:\n password: indented"`
	alerts := []holtapi.Alert{
		{Namespace: "default", Object: "pod/postgres", Reason: text, Output: text},
		{Object: "persistentvolume/postgres", Reason: text, Output: text},
	}
	newSecretFilter(c.Store.View()).apply(alerts)
	want := `pod/postgres: exit code 1: exec: "migrate ` + withheldValue + `": not found; probe failed: ` + withheldValue + `; "` + withheldValue + `"`
	for _, alert := range alerts {
		if alert.Reason != want || alert.Output != want {
			t.Errorf("%s: got %q and %q, want %q", alert.Object, alert.Reason, alert.Output, want)
		}
	}
}

func TestLogsAndValuesAreRemovedWithoutChangingTheReport(t *testing.T) {
	changes := []holtapi.RecentChange{{Object: "configmap/settings", Summary: "url changed to https://a.example"}}
	alerts := []holtapi.Alert{{Changes: changes, Output: "secret", Log: &holtapi.LogExcerpt{Lines: []string{"secret"}}}}
	removeDetails(alerts)
	if got := alerts[0]; got.Log != nil || got.Output != "" || got.Changes[0] != (holtapi.RecentChange{Object: "configmap/settings"}) || changes[0].Summary == "" {
		t.Errorf("the alert is %+v, and the report has %+v", got, changes)
	}
}

func TestAnObservationLeavesOutReceiversAndMarksSilentServers(t *testing.T) {
	o := observationOf(&holtapi.Overview{
		Problems: []holtapi.Problem{{ID: "receiver", Command: testCommand + "slack"}, {ID: "app"}},
		Servers:  []holtapi.ServerStatus{{Name: "up", Alive: true, Version: "v1"}, {Name: "slow", Alive: true}, {Name: "down"}},
	})
	if len(o.Problems) != 1 || o.Problems[0].ID != "app" || o.Unchecked["server/up"] || !o.Unchecked["server/slow"] || !o.Unchecked["server/down"] {
		t.Errorf("%+v", o)
	}
}

func newTestService() *Service { return New(Config{Log: slog.New(slog.DiscardHandler)}) }

func TestAnUndeliveredOutageIsDroppedIfOthersKeptTheirQuorum(t *testing.T) {
	now := time.Now()
	for quorumFor, wantKept := range map[time.Duration]bool{0: true, time.Minute: true, time.Hour: false} {
		s := newTestService()
		c := s.newOutageCourier(nil)
		s.outageCouriers["id"] = c
		c.watch.Failed([]holtapi.Alert{{ID: holtapi.QuorumAlertID, State: holtapi.AlertFiring, Since: now.Add(-5 * time.Minute)}}, now, 0)
		s.dropDisprovedOutage([]standing{{Name: "restarted"}, {Name: "other", QuorumFor: quorumFor}}, now)
		if isKept := !c.watch.IsIdle(); isKept != wantKept {
			t.Errorf("another server has had a quorum for %s, and the outage is kept: %t", quorumFor, isKept)
		}
	}
}

func TestAGapEndsARunOfConfirmedQuorums(t *testing.T) {
	var run quorumRun
	start := time.Now()
	for _, c := range []struct{ at, want time.Duration }{{0, 0}, {10, 10}, {40, 40}, {90, 0}, {100, 10}} {
		now := start.Add(c.at * time.Second)
		run.confirm(now, decideAfter)
		if got := run.length(now, decideAfter); got != c.want*time.Second {
			t.Errorf("after %d seconds, the run has lasted %s", c.at, got)
		}
	}
	if got := run.length(start.Add(time.Hour), decideAfter); got != 0 {
		t.Errorf("a run that has ended still counts as %s", got)
	}
}

func TestAFailingReceiverIsReportedToTheOthersOnce(t *testing.T) {
	broken := receiver{ID: "1", Name: "broken"}
	working := receiver{ID: "2", Name: "working"}
	current := &settings{Receivers: []receiver{broken, working}}
	ledgers := map[string]triage.Ledger{}
	now := time.Now()
	var sent []string
	// lead is the term of a new leader, which has made these attempts to reach the broken receiver.
	lead := func(attempts ...error) {
		s := newTestService()
		for _, err := range attempts {
			s.noteOutcome(broken.ID, broken.Name, "webhook", err)
		}
		for _, r := range current.Receivers {
			watch := triage.NewWatch(ledgers[r.ID], 0)
			for range 60 {
				now = now.Add(minInterval)
				watch.Observe(s.observationFor(r, current, triage.Observation{Time: now}))
				for _, alert := range watch.Next() {
					sent = append(sent, r.Name+": "+string(alert.State)+" "+alert.Object)
					watch.Delivered([]holtapi.Alert{alert}, now)
				}
			}
			ledgers[r.ID] = watch.Ledger
		}
	}
	refused := errors.New("the connection was refused")
	lead(refused)
	lead()
	lead(nil, refused)
	lead(refused, nil)
	if want := []string{"working: firing receiver/broken", "working: resolved receiver/broken"}; !slices.Equal(sent, want) {
		t.Errorf("got %q, want %q", sent, want)
	}
}

func TestTheBeginningOfALongValueIsWithheld(t *testing.T) {
	value := strings.Repeat("0123456789", 200)
	if got := withoutValue("exec: "+value[:300]+"…", value); got != "exec: "+withheldValue {
		t.Errorf("got %q", got)
	}
}

func TestAServerThatRejoinsDropsItsClaim(t *testing.T) {
	self := standing{Name: "a", Candidate: true, Claimed: true}
	if !shouldClaim(self, []standing{{Name: "b", Claimed: true}}) {
		t.Error("the server gave up its claim during the outage")
	}
	if shouldClaim(self, []standing{{Name: "b", HasLeader: true}}) {
		t.Error("the server reports an outage although another has a leader")
	}
}
