package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server"
)

// urlSecret is in the URL of every receiver.
const urlSecret = "hush-hush"

var (
	// fastAlerts runs a server that checks its problems five times a second.
	fastAlerts = server.WithFastAlerts(50)
	// fasterAlerts is for a test that waits for retries.
	fasterAlerts = server.WithFastAlerts(200)
)

// inbox is a webhook. Its path /dead fails, /silent never answers, and /heartbeat only counts.
type inbox struct {
	url string

	mu       sync.Mutex
	requests map[string]int
	messages map[string][]holtapi.AlertMessage
}

func newInbox(t *testing.T) *inbox {
	in := &inbox{requests: map[string]int{}, messages: map[string][]holtapi.AlertMessage{}}
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		content, _ := io.ReadAll(r.Body) // an incomplete message is not recorded
		var message holtapi.AlertMessage
		in.mu.Lock()
		in.requests[name]++
		if json.Unmarshal(content, &message) == nil {
			in.messages[name] = append(in.messages[name], message)
		}
		in.mu.Unlock()
		switch name {
		case "dead":
			http.Error(w, r.URL.String(), http.StatusBadGateway)
		case "silent":
			<-r.Context().Done()
		}
	}))
	t.Cleanup(mock.Close)
	in.url = mock.URL
	return in
}

func (in *inbox) urlOf(name string) string { return in.url + "/" + name + "?key=" + urlSecret }

func (in *inbox) count(name string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.requests[name]
}

// about returns the alerts that a receiver got about the object.
func (in *inbox) about(name, object string) (alerts []holtapi.Alert) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, message := range in.messages[name] {
		for _, alert := range message.Alerts {
			if alert.Object == object || alert.ID == object {
				alerts = append(alerts, alert)
			}
		}
	}
	return alerts
}

// await waits until the receiver has as many alerts about the object as there are states, and then compares them.
func (in *inbox) await(t *testing.T, name, object string, want ...holtapi.AlertState) []holtapi.Alert {
	t.Helper()
	eventually(t, func() bool { return len(in.about(name, object)) >= len(want) })
	alerts := in.about(name, object)
	var got []holtapi.AlertState
	for _, alert := range alerts {
		got = append(got, alert.State)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the receiver %s heard %v about %s, want %v: %+v", name, got, object, want, alerts)
	}
	return alerts
}

// awaitHeartbeats lets that many minutes pass on the clock of the alerts.
func (in *inbox) awaitHeartbeats(t *testing.T, count int) {
	t.Helper()
	target := in.count("heartbeat") + count
	eventually(t, func() bool { return in.count("heartbeat") >= target })
}

func postAlerts(t *testing.T, c apiCaller, path string, request any) string {
	t.Helper()
	content, err := json.Marshal(request)
	allSucceed(t, err)
	return c.must(t, "POST", path, string(content))
}

// crashPod creates a pod that has crashed, with a password in its termination message.
func crashPod(t *testing.T, c apiCaller, namespace, name string) {
	t.Helper()
	pods := "/api/v1/namespaces/" + namespace + "/pods"
	eventually(t, func() bool { // a new namespace may lack its service account
		code, _ := c.try(t, "POST", pods, `{metadata: {name: `+name+`}, spec: {restartPolicy: Never, containers: [{name: app, image: app}]}}`)
		return code == http.StatusCreated
	})
	c.must(t, "PATCH", pods+"/"+name+"/status", `{"status": {"phase": "Failed", "containerStatuses": [{"name": "app",
		"state": {"terminated": {"exitCode": 1, "reason": "Error", "message": "wrong password\n`+password+`"}}}]}}`)
}

func openAlerts(t *testing.T, c apiCaller, name string) int {
	t.Helper()
	for _, r := range decoded[holtapi.AlertSettings](t, c.must(t, "GET", holtapi.PathAlerts, "")).Receivers {
		if r.Name == name {
			return r.Open
		}
	}
	return -1
}

func TestAlertsOfOneServer(t *testing.T) {
	t.Parallel()
	in := newInbox(t)
	c := config(t, "s1")
	readLog := captureLog(t, &c, slog.LevelDebug)
	c.AuditLog.Path = filepath.Join(t.TempDir(), "audit.log")
	c.AuditPolicyFile = filepath.Join(t.TempDir(), "policy.yaml")
	allSucceed(t, os.WriteFile(c.AuditPolicyFile, []byte("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}"), 0o600))
	stop := runWith(t, fasterAlerts, c)
	admin := adminOf(t, c)

	for _, add := range []holtapi.AddReceiver{{Name: "silent"}, {Name: "dead"}, {Name: "plain", Cluster: "prod"}, {Name: "details", Details: true},
		{Name: "shop", Namespaces: []string{"shop"}}} {
		add.URL = in.urlOf(add.Name)
		postAlerts(t, admin, holtapi.PathAlertsAdd, add)
	}
	postAlerts(t, admin, holtapi.PathAlertsHeartbeat, holtapi.SetHeartbeat{URL: in.urlOf("heartbeat")})
	checkAlertMistakes(t, admin, in)

	admin.must(t, "POST", "/api/v1/namespaces", `{metadata: {name: shop}}`)
	postAlerts(t, admin, holtapi.PathAlertsSilence, holtapi.SetSilence{Namespaces: []string{"shop"}, Seconds: 3600})
	crashPod(t, admin, "shop", "cart")
	crashPod(t, admin, "default", "web")
	if got := in.await(t, "plain", "pod/web", holtapi.AlertFiring)[0]; strings.Contains(fmt.Sprint(got), password) || got.Command == "" {
		t.Errorf("without details: %+v", got)
	}
	if got := in.await(t, "details", "pod/web", holtapi.AlertFiring)[0]; !strings.Contains(got.Output, password) {
		t.Errorf("with details: %+v", got)
	}
	in.awaitHeartbeats(t, 2)
	in.await(t, "plain", "pod/cart")
	postAlerts(t, admin, holtapi.PathAlertsUnsilence, holtapi.Unsilence{})
	in.await(t, "shop", "pod/cart", holtapi.AlertFiring)
	in.await(t, "shop", "pod/web")

	// Lasting problems and retries write nothing. The controllers of a new cluster may still be writing at first.
	eventually(t, func() bool {
		before := statusOf(t, c).AppliedIndex
		attempts := in.count("dead")
		eventually(t, func() bool { return in.count("dead") > attempts })
		in.awaitHeartbeats(t, 2)
		return statusOf(t, c).AppliedIndex == before
	})
	shown := admin.must(t, "GET", holtapi.PathOverview, "") + admin.must(t, "GET", holtapi.PathAlerts, "") + admin.must(t, "GET", "/metrics", "") +
		postAlerts(t, admin, holtapi.PathAlertsTest, holtapi.ReceiverSelection{Name: "dead"})
	for _, want := range []string{"cannot send alerts to the receiver dead", `"cluster":"prod"`, `{"name":"dead","error":"it answered with HTTP 502`,
		`holt_alert_notifications_total{kind="webhook",result="failed"}`, "(exit code 1): wrong password"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no route shows %s", want)
		}
	}
	stop()

	checkADrillSendsNothing(t, c, in)

	stop = runWith(t, fasterAlerts, c)
	admin.must(t, "DELETE", "/api/v1/namespaces/default/pods/web?gracePeriodSeconds=0", "")
	in.await(t, "plain", "pod/web", holtapi.AlertFiring, holtapi.AlertResolved)
	in.await(t, "shop", "pod/cart", holtapi.AlertFiring)
	for _, name := range []string{"silent", "dead", "plain", "details", "shop", "heartbeat"} {
		postAlerts(t, admin, holtapi.PathAlertsRemove, holtapi.ReceiverSelection{Name: name})
	}
	if strings.Contains(admin.must(t, "GET", holtapi.PathOverview, ""), "cannot send") {
		t.Error("holt status still lists a removed receiver")
	}
	stop()
	auditLog, err := os.ReadFile(c.AuditLog.Path)
	allSucceed(t, err)
	shown += readLog() + string(auditLog)
	if strings.Contains(shown, urlSecret) || strings.Contains(shown, `"data":{"json"`) || len(holders(t, c, urlSecret)) > 0 {
		t.Error("a URL is in a response, in a log or on the disk")
	}
}

func checkADrillSendsNothing(t *testing.T, drill server.Config, in *inbox) {
	// The heartbeat of another cluster shows that enough time has passed.
	clock := config(t, "clock")
	defer runWith(t, fasterAlerts, clock)()
	before := in.count("heartbeat") + in.count("dead")
	drill.NoControllers = true
	defer runWith(t, fasterAlerts, drill)()
	ticks := newInbox(t)
	postAlerts(t, adminOf(t, clock), holtapi.PathAlertsHeartbeat, holtapi.SetHeartbeat{URL: ticks.urlOf("heartbeat")})
	if code, answer := adminOf(t, drill).try(t, "POST", holtapi.PathAlertsTest, `{"name": "dead"}`); code != http.StatusBadRequest {
		t.Errorf("a test message in a drill: %d %s", code, answer)
	}
	ticks.awaitHeartbeats(t, 2)
	if after := in.count("heartbeat") + in.count("dead"); after != before {
		t.Errorf("a drill has sent %d requests", after-before)
	}
}

func checkAlertMistakes(t *testing.T, admin apiCaller, in *inbox) {
	url := in.urlOf("plain")
	for _, c := range []struct{ path, request, want string }{
		{holtapi.PathAlertsAdd, `{"url": "` + url + `"}`, "already has this URL"},
		{holtapi.PathAlertsAdd, `{"url": "` + url + `2", "name": "plain"}`, "already exists"},
		{holtapi.PathAlertsAdd, `{"url": "` + url + `2", "name": "` + url + `"}`, "invalid name"},
		{holtapi.PathAlertsAdd, `{"url": "` + url + `2", "namespaces": [""]}`, "invalid namespace"},
		{holtapi.PathAlertsAdd, `{"url": "` + url + `2", "cluster": "a\nb"}`, "invalid cluster name"},
		{holtapi.PathAlertsAdd, `{"url": "` + urlSecret + `"}`, "not valid"},
		{holtapi.PathAlertsHeartbeat, `{"url": "ntfy+` + url + `"}`, "must begin with"},
		{holtapi.PathAlertsRemove, `{"name": "` + url + `"}`, "no receiver has this name"},
		{holtapi.PathAlertsTest, `{"name": "other"}`, "no receiver has this name"},
		{holtapi.PathAlertsSilence, `{"seconds": 0}`, "30 days"},
	} {
		code, answer := admin.try(t, "POST", c.path, c.request)
		if code != http.StatusBadRequest || !strings.Contains(answer, c.want) || strings.Contains(answer, urlSecret) {
			t.Errorf("%s %s: %d %s", c.path, c.request, code, answer)
		}
	}
}

// alertingCluster starts three servers, with the receiver "plain" and a heartbeat. It returns the leader first.
func alertingCluster(t *testing.T, in *inbox) (ordered []server.Config, stops map[string]func(), readLog map[string]func() string) {
	t.Helper()
	stops = map[string]func(){}
	readLog = map[string]func() string{}
	var all []server.Config
	for i := range 3 {
		c := config(t, "s1")
		if i > 0 {
			c = joining(t, all[0], fmt.Sprint("s", i+1))
		}
		readLog[c.Name] = captureLog(t, &c, slog.LevelInfo)
		stops[c.Name] = runWith(t, fastAlerts, c)
		all = append(all, c)
	}
	eventually(t, func() bool {
		voters := 0
		for _, member := range members(t, api(t, all[0])) {
			if member.Role != "non-voter" {
				voters++
			}
		}
		return voters == len(all)
	})
	ordered = leaders(t, all)
	follower := adminOf(t, ordered[2])
	postAlerts(t, follower, holtapi.PathAlertsAdd, holtapi.AddReceiver{Name: "plain", URL: in.urlOf("plain")})
	postAlerts(t, follower, holtapi.PathAlertsHeartbeat, holtapi.SetHeartbeat{URL: in.urlOf("heartbeat")})
	return ordered, stops, readLog
}

func TestAlertsSurviveAChangeOfLeader(t *testing.T) {
	t.Parallel()
	in := newInbox(t)
	all, stops, _ := alertingCluster(t, in)
	follower := adminOf(t, all[1])
	postAlerts(t, follower, holtapi.PathAlertsAdd, holtapi.AddReceiver{Name: "dead", URL: in.urlOf("dead")})
	postAlerts(t, follower, holtapi.PathAlertsAdd, holtapi.AddReceiver{Name: "apps", URL: in.urlOf("apps"), Namespaces: []string{"default"}})
	crashPod(t, follower, "default", "web")
	eventually(t, func() bool { return openAlerts(t, follower, "apps") == 1 })
	eventually(t, func() bool {
		return strings.Contains(follower.must(t, "GET", holtapi.PathOverview, ""), "to the receiver dead")
	})

	stops[all[0].Name]()
	in.await(t, "plain", "server/"+all[0].Name, holtapi.AlertFiring)
	in.awaitHeartbeats(t, 2)
	in.await(t, "apps", "pod/web", holtapi.AlertFiring)
	follower.must(t, "DELETE", "/api/v1/namespaces/default/pods/web?gracePeriodSeconds=0", "")
	in.await(t, "apps", "pod/web", holtapi.AlertFiring, holtapi.AlertResolved)

	// With a server down, a receiver can still be replaced.
	eventually(t, func() bool { return openAlerts(t, follower, "apps") == 0 && openAlerts(t, follower, "plain") > 0 })
	postAlerts(t, follower, holtapi.PathAlertsRemove, holtapi.ReceiverSelection{Name: "apps"})
	if got := strings.Count(follower.must(t, "GET", "/api/v1/namespaces/kube-system/secrets", ""), `"name":"holt-alert-ledger-`); got != 1 {
		t.Errorf("there are %d ledgers, want only that of the receiver plain", got)
	}
	postAlerts(t, follower, holtapi.PathAlertsAdd, holtapi.AddReceiver{URL: in.urlOf("apps")})
}

func TestALostQuorumIsReportedOnce(t *testing.T) {
	t.Parallel()
	const quorum = "cluster/quorum"
	in := newInbox(t)
	all, stops, readLog := alertingCluster(t, in)
	// Two more servers make it possible for two to survive without a quorum.
	for _, name := range []string{"s4", "s5"} {
		c := joining(t, all[0], name)
		stops[name] = runWith(t, fastAlerts, c)
		all = append(all, c)
	}
	eventually(t, func() bool {
		current := members(t, api(t, all[0]))
		return current["s4"].Role == "voter" && current["s5"].Role == "voter"
	})
	sameState(t, all)
	for _, c := range all[2:] {
		stops[c.Name]()
	}
	if got := in.await(t, "plain", quorum, holtapi.AlertFiring)[0]; !strings.Contains(got.Reason, "can reach 2 of 5") {
		t.Errorf("the alert is %+v", got)
	}
	heartbeats := in.count("heartbeat")
	hasReported := func(c server.Config) bool {
		_, err := os.Stat(filepath.Join(c.DataDir, "alerts-outage.json"))
		return err == nil
	}
	// A takeover repeats the message unless the other survivor has heard of it, which happens only at its next check.
	hasHeard := func(c server.Config) bool {
		return strings.Contains(readLog[c.Name](), "another server has reported the lost quorum")
	}
	eventually(t, func() bool { return hasHeard(all[0]) || hasHeard(all[1]) })
	eventually(t, func() bool { return hasReported(all[0]) || hasReported(all[1]) })
	if in.count("heartbeat") != heartbeats || hasReported(all[0]) == hasReported(all[1]) {
		t.Errorf("there were %d heartbeats without a quorum, or both survivors have reported it", in.count("heartbeat")-heartbeats)
	}

	// The other survivor takes over without a message. After a restart of all servers, only one of the two reports the end.
	reporter := all[0]
	other := all[1]
	if hasReported(other) {
		reporter, other = other, reporter
	}
	stops[reporter.Name]()
	eventually(t, func() bool { return hasReported(other) })
	stops[other.Name]()
	runTogetherWith(t, fastAlerts, all...)
	in.await(t, "plain", quorum, holtapi.AlertFiring, holtapi.AlertResolved)
	in.awaitHeartbeats(t, 2)
	in.await(t, "plain", quorum, holtapi.AlertFiring, holtapi.AlertResolved)
}
