package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	// quietForEnv says how long the healthy cluster of TestAlertsOfARealCluster runs, by default 30m.
	quietForEnv = "HOLT_QUIET_FOR"
	// inboxAddress is where each server's host has the receiver.
	inboxAddress = "127.0.0.1:9099"
	// alertDeadline is how soon an outage must be reported.
	alertDeadline = 2 * time.Minute
)

// alertWatch is a cluster whose servers send their alerts to the test.
type alertWatch struct {
	t     *testing.T
	c     *harness.Cluster
	inbox chan holtapi.AlertMessage
}

// TestAlertsOfARealCluster runs with the real delays, and without the history. Everyday work sends no alert, an idle cluster
// writes nothing, and each outage sends exactly one alert.
func TestAlertsOfARealCluster(t *testing.T) {
	testkit.Gate(t, "e2e-alerts")
	alone(t)
	quietFor, err := time.ParseDuration(cmp.Or(os.Getenv(quietForEnv), "30m"))
	testkit.Must(t, err)
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 3, ServerFlags: map[string]string{"history": "false"}})
	w := alertWatch{t, c, make(chan holtapi.AlertMessage, 100)}
	w.listen()
	w.holt("alerts", "add", "http://"+inboxAddress+"/alerts")
	kubectl(t, c, "apply", "-f", "testdata/quiet-alerts.yaml")
	site := nodeURL(c.Agents()[2], 80)

	visitors := harness.StartLoad(2, site)
	w.doEverydayWork(quietFor)
	t.Log(visitors.Stop())
	kubectl(t, c, "delete", "cronjob", "report")

	visitors = harness.StartLoad(1, site+"status/500")
	w.expectOne(holtapi.AlertFiring, "deployment/web", alertDeadline)
	w.expectSilence(time.Minute)
	w.expectNoWrites(time.Minute)
	visitors.Stop()
	visitors = harness.StartLoad(2, site)
	defer visitors.Stop()
	w.expectOne(holtapi.AlertResolved, "deployment/web", 3*time.Minute)

	testkit.Must(t, c.Local.Kill(within(t, bound), "agent-2"))
	alert := w.expectOne(holtapi.AlertFiring, "node/agent-2", alertDeadline)
	if !slices.ContainsFunc(alert.Affected, func(a holtapi.AffectedObject) bool { return a.Object == "statefulset/db" }) {
		t.Errorf("the alert does not mention the database: %+v", alert.Affected)
	}
	w.expectSilence(90 * time.Second)
	testkit.Must(t, c.Local.Start(within(t, bound), "agent-2"))
	w.expectOne(holtapi.AlertResolved, "node/agent-2", 3*time.Minute)
	w.expectSilence(time.Minute)
}

func (w alertWatch) listen() {
	receiver := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m holtapi.AlertMessage
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			m.Title = "a message that cannot be decoded: " + err.Error()
		}
		w.inbox <- m
	})}
	w.t.Cleanup(func() { _ = receiver.Close() })
	for _, server := range w.c.Servers() {
		var listener net.Listener
		testkit.Must(w.t, harness.InNetNS("/run/netns/"+server.NetNS, func() (err error) {
			listener, err = net.Listen("tcp", inboxAddress)
			return err
		}))
		go receiver.Serve(listener)
	}
}

func (w alertWatch) holt(args ...string) {
	w.t.Helper()
	args = append(args, "--kubeconfig", w.c.Local.Kubeconfig())
	if out, err := exec.CommandContext(within(w.t, 10*bound), programs.Holt, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("holt %s: %v\n%s", args, err, out)
	}
}

// doEverydayWork spreads rollouts, Jobs, a drain and an upgrade evenly over the time.
func (w alertWatch) doEverydayWork(total time.Duration) {
	run := func(args ...string) func() { return func() { kubectl(w.t, w.c, args...) } }
	steps := []func(){
		run("set", "env", "deployment/web", "ROUND=1"),
		run("create", "job", "migrate", "--image=holt.local/toolbox:1", "--", "/bin/toolbox", "exit", "0"),
		run("rollout", "restart", "statefulset/db"),
		run("drain", "agent-1", "--ignore-daemonsets"),
		run("set", "image", "deployment/web", "whoami=holt.local/whoami:2"),
		run("uncordon", "agent-1"),
		w.upgrade,
		run("create", "job", "by-hand", "--from=cronjob/report"),
		run("scale", "deployment/web", "--replicas=5"),
		run("rollout", "undo", "deployment/web"),
	}
	start := time.Now()
	share := total / time.Duration(len(steps)+1)
	for i, step := range steps {
		w.expectSilence(time.Until(start.Add(time.Duration(i+1) * share)))
		step()
	}
	w.expectSilence(max(alertDeadline, time.Until(start.Add(total))))
	w.t.Logf("no alert in %s", time.Since(start).Round(time.Second))
}

func (w alertWatch) upgrade() {
	binary, err := os.ReadFile(programs.Holt)
	testkit.Must(w.t, err)
	file := filepath.Join(w.t.TempDir(), "holt")
	testkit.Must(w.t, os.WriteFile(file, append(binary, "the next release"...), 0o755))
	w.holt("upgrade", "--to", file)
}

func (w alertWatch) expectSilence(d time.Duration) {
	w.t.Helper()
	select {
	case m := <-w.inbox:
		w.t.Fatalf("an unexpected message has arrived: %s\n%s", m.Title, m.Text)
	case <-time.After(d):
	}
}

// expectOne waits for a message with a single alert.
func (w alertWatch) expectOne(state holtapi.AlertState, object string, deadline time.Duration) holtapi.Alert {
	w.t.Helper()
	start := time.Now()
	select {
	case m := <-w.inbox:
		text := fmt.Sprintf("after %s: %s\n%s", time.Since(start).Round(time.Second), m.Title, m.Text)
		if len(m.Alerts) != 1 || m.Alerts[0].State != state || m.Alerts[0].Object != object {
			w.t.Fatalf("want one %s alert about %s, got %s", state, object, text)
		}
		w.t.Log(text)
		return m.Alerts[0]
	case <-time.After(deadline):
		w.t.Fatalf("no %s alert about %s has arrived within %s", state, object, deadline)
		return holtapi.Alert{}
	}
}

// expectNoWrites checks that a cluster with a receiver and a lasting problem adds nothing to its Raft log.
func (w alertWatch) expectNoWrites(d time.Duration) {
	w.t.Helper()
	before, err := w.c.AwaitSameState(within(w.t, bound))
	testkit.Must(w.t, err)
	w.expectSilence(d)
	after, err := w.c.AwaitSameState(within(w.t, bound))
	testkit.Must(w.t, err)
	if after.Term == before.Term && after.AppliedIndex != before.AppliedIndex {
		w.t.Errorf("the idle cluster has written %d entries to its Raft log", after.AppliedIndex-before.AppliedIndex)
	}
}
