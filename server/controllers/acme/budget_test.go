package acme

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
)

func TestANamespaceLeavesOrdersForOthers(t *testing.T) {
	b := orderBudgets{}
	orders := 0
	for now := epoch; now.Before(epoch.Add(3 * time.Hour)); {
		var ok bool
		now, ok = b.take("tenant", now)
		if ok {
			orders++
		} else if _, ok := b.take(fmt.Sprint("bystander", orders), now.Add(-time.Second)); !ok {
			t.Fatal("a bystander waits")
		}
	}
	if want := orderBurst + int(3*time.Hour/orderInterval) - 1; orders != want {
		t.Errorf("%d orders in three hours, want %d", orders, want)
	}
}

func TestWhichAttemptsCostAnOrder(t *testing.T) {
	hosts := []string{"a.test"}
	same := subjectHash(testSettings.Directory, hosts)
	for name, c := range map[string]struct {
		record acmestate.Record
		want   bool
	}{
		"a new certificate": {acmestate.Record{}, true},
		"an open order":     {acmestate.Record{Order: acmestate.Order{URL: "u"}}, false},
		"after an error":    {acmestate.Record{Failure: acmestate.Failure{Reason: "r", Errors: 1}}, false},
		"a renewal":         {acmestate.Record{IssuedFor: same, Issued: epoch.Add(-day)}, false},
		"a refused renewal": {acmestate.Record{IssuedFor: same, Issued: epoch.Add(-day), Failure: acmestate.Failure{Reason: "r", Refusals: 1}}, true},
		"a repetition":      {acmestate.Record{IssuedFor: same, Issued: epoch}, true},
		"other hosts":       {acmestate.Record{IssuedFor: "other", Issued: epoch.Add(-day)}, true},
	} {
		if got := costsOrder(&decision{record: c.record, order: hosts}, testSettings, epoch); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestANamespaceLeavesPlacesForOthers(t *testing.T) {
	p := newPool()
	for i := 0; p.admits("tenant", nil); i++ {
		p.running[fsm.Key{Name: fmt.Sprint(i)}] = &runningAttempt{attempt: &attempt{wanted: &wanted{secret: fsm.Key{Namespace: "tenant"}}}}
	}
	if !p.admits("bystander", nil) {
		t.Errorf("one namespace holds %d places", len(p.running))
	}
}

func TestAWaitingOrderGetsOneEvent(t *testing.T) {
	c := controllertest.New(t)
	c.Create(site("s", "a.test"))
	key := acmestate.RecordKey("default", "s")
	owner := fsm.Key{Resource: ingress.Resource, Namespace: "default", Name: "s"}
	l := &loop{cfg: Config{Store: c.Store, Writer: c.Writer}, attempts: newPool(),
		budgets: orderBudgets{"default": epoch.Add(orderBurst * orderInterval)},
		entries: map[fsm.Key]*entry{key: {wanted: &wanted{secret: testSecret},
			decision: &decision{order: []string{"a.test"}, record: acmestate.Record{Secret: "s", Owners: []fsm.Key{owner}}}}}}
	for range 2 {
		again := l.start(t.Context(), []fsm.Key{key}, epoch, epoch.Add(day))
		if again != epoch.Add(orderInterval) || len(l.attempts.running) > 0 {
			t.Fatalf("the next pass is at %v, and %d attempts run", again, len(l.attempts.running))
		}
	}
	if e := controllertest.List[*corev1.Event](c); len(e) != 1 || e[0].Count > 1 || e[0].Reason != "CertificateWaiting" {
		t.Error(e)
	}
}
