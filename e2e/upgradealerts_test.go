package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// brokenNamespace has one Deployment, which never gets a node.
const brokenNamespace = "broken"

// upgradeAlerts is a webhook that gets the alerts about the workloads of TestUpgradeCommand.
type upgradeAlerts struct {
	*upgrade
	// expected is the number of alerts that had arrived when awaitProblem returned.
	expected int

	received sync.Mutex // guards tests and alerts
	tests    int
	alerts   []webhookAlert
}

type webhookAlert struct{ Object, State string }

// startAlerts adds the webhook with the release's command, and causes a problem that lasts.
func (u *upgrade) startAlerts(released string) *upgradeAlerts {
	t := u.t
	gateway, err := u.cluster.Gateway()
	testkit.Must(t, err)
	listener, err := net.Listen("tcp", net.JoinHostPort(gateway.String(), "0"))
	testkit.Must(t, err)
	a := &upgradeAlerts{upgrade: u}
	server := &http.Server{Handler: a, ReadHeaderTimeout: time.Minute}
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })

	testkit.Must(t, u.cluster.NewNamespace(within(t, bound), brokenNamespace))
	kubectl(t, u.cluster, "apply", "-n", brokenNamespace, "-f", "testdata/upgrade-broken.yaml")
	namespaces := brokenNamespace + "," + sleeperNamespace + "," + upgradeNamespace + "," + upgradeProject
	u.run(released, "alerts", "add", "http://"+listener.Addr().String()+"/alerts", "-n", namespaces)
	return a
}

func (a *upgradeAlerts) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Test   bool
		Alerts []webhookAlert
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	a.received.Lock()
	defer a.received.Unlock()
	if message.Test {
		a.tests++
	}
	a.alerts = append(a.alerts, message.Alerts...)
}

func (a *upgradeAlerts) messages() (tests int, alerts []webhookAlert) {
	a.received.Lock()
	defer a.received.Unlock()
	return a.tests, a.alerts
}

// checkDelivery checks that the current leader reaches the webhook.
func (a *upgradeAlerts) checkDelivery(program string) {
	a.t.Helper()
	before, _ := a.messages()
	a.run(program, "alerts", "test")
	if after, _ := a.messages(); after == before {
		a.t.Error("the test message has not arrived")
	}
}

// awaitProblem waits until the cluster has sent the problem, and has recorded that.
func (a *upgradeAlerts) awaitProblem() {
	a.t.Helper()
	a.await("the problem has been sent", a.checkOneOpenProblem)
	_, alerts := a.messages()
	a.expected = len(alerts)
}

// checkProblemIsRemembered checks that the problem is still open, has not been sent again, and is the only one.
func (a *upgradeAlerts) checkProblemIsRemembered() {
	a.t.Helper()
	testkit.Must(a.t, a.checkOneOpenProblem(within(a.t, bound)))
	_, alerts := a.messages()
	if len(alerts) == 0 || len(alerts) != a.expected {
		a.t.Errorf("got the alerts %+v, of which %d came before the downgrade", alerts, a.expected)
	}
	for _, alert := range alerts {
		if alert != (webhookAlert{Object: "deployment/homeless", State: "firing"}) {
			a.t.Errorf("got the unexpected alert %+v", alert)
		}
	}
}

func (a *upgradeAlerts) checkOneOpenProblem(ctx context.Context) error {
	var settings struct{ Receivers []struct{ Open int } }
	if err := a.cluster.API.Do(ctx, client.Request{Method: http.MethodGet, Path: "/holt/v1/alerts"}, &settings); err != nil {
		return err
	}
	if len(settings.Receivers) != 1 || settings.Receivers[0].Open != 1 {
		return fmt.Errorf("the receivers are %+v, want one with one open problem", settings.Receivers)
	}
	return nil
}
