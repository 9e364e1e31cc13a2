package collector_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

var pod = netip.MustParseAddr("10.1.0.5")

func (w *world) count(node string, id, started, total, failed uint64) {
	c := nodestats.Counter{ID: id, Started: started, Open: nodestats.Open{Requests: started - total}}
	c.Traffic = nodestats.Traffic{Target: nodestats.Target{Host: pod.String()}, Total: total, Failed: failed}
	w.on(node, func(a *agent) { a.endpoints = []nodestats.Counter{c} })
}

func TestSubscribersAtAnyRateCountTheSameRequests(t *testing.T) {
	inWorld(t, func(w *world) {
		charts := w.Subscribe(collector.Interest{Use: true})
		status := w.Subscribe(collector.Interest{})
		var ofStatus, ofDeploy nodestats.Traffic
		w.visit("n1", shop, 1000, 0) // before any deploy
		for second := range 60 {
			time.AfterFunc(time.Millisecond, func() {
				w.visit("n1", shop, 3, 1)
				w.visit("n2", shop, 2, 0)
				w.visit("n2", nodestats.Target{Kind: "Ingress", Namespace: "other"}, 1, 1)
			})
			routes := w.CountVisitors(w.t.Context(), "shop", time.Second)
			if len(routes) != 1 {
				t.Fatalf("the namespace has the routes %v", routes)
			}
			ofDeploy = ofDeploy.Plus(routes[shop])
			if second%20 == 19 {
				ofStatus = ofStatus.Plus(sum(w.t.Context(), status))
			}
		}
		ofCharts := sum(w.t.Context(), charts)
		got := []uint64{ofDeploy.Total, ofDeploy.Failed, ofStatus.Total, ofStatus.Failed, ofCharts.Total, ofCharts.Failed}
		if want := []uint64{300, 60, 1360, 120, 1360, 120}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestManyFollowersCostAboutAsMuchAsOne(t *testing.T) {
	inWorld(t, func(w *world) {
		<-time.After(time.Hour)
		if asked := w.asked("n1", nodestats.SamplePath) + w.asked("n1", nodestats.EndpointsPath); asked > 0 {
			t.Fatalf("%d requests without a subscriber", asked)
		}
		for range 20 {
			w.follow()
			<-time.After(47 * time.Millisecond)
		}
		before := w.asked("n1", nodestats.EndpointsPath)
		<-time.After(time.Minute)
		if asked := w.asked("n1", nodestats.EndpointsPath) - before; asked > 2*60 {
			t.Errorf("%d requests in a minute", asked)
		}
	})
}

func TestASubscriberThatGivesUpLosesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		charts := w.Subscribe(collector.Interest{Use: true})
		w.visit("n1", shop, 7, 7)
		w.on("n1", func(a *agent) { a.delay = 2 * time.Second })
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		sum(ctx, w.Subscribe(collector.Interest{}))
		if got := sum(w.t.Context(), charts); got.Failed != 7 {
			t.Errorf("the charts have %d failures", got.Failed)
		}
	})
}

func TestEndpointsCountFromTheFirstAnswerOfEachNode(t *testing.T) {
	inWorld(t, func(w *world) {
		w.count("n1", 1, 102, 100, 50)
		w.count("n2", 1, 900, 900, 900)
		w.on("n2", func(a *agent) { a.delay = time.Hour })
		rounds := w.follow()
		first := <-rounds
		if e := first.Endpoints[pod]; e.Traffic.Total != 0 || e.Waiting != 2 || e.Open.Requests != 2 || !slices.Equal(first.Silent, []string{"n2"}) {
			t.Fatalf("the first round is %+v", first)
		}
		var all nodestats.Traffic
		addRounds := func() {
			for range 5 {
				all = all.Plus((<-rounds).Endpoints[pod].Traffic)
			}
		}
		w.on("n2", func(a *agent) { a.delay = 0 })
		w.count("n1", 1, 110, 110, 51)
		addRounds()
		w.on("n2", func(a *agent) { a.delay = time.Hour })
		w.count("n2", 1, 904, 904, 902)
		w.count("n1", 2, 200, 200, 0) // its site process has restarted
		addRounds()
		w.on("n2", func(a *agent) { a.delay = 0 })
		addRounds()
		if all.Total != 214 || all.Failed != 3 {
			t.Errorf("%d of %d requests failed, want 3 of 214", all.Failed, all.Total)
		}
	})
}

func TestOnlyOldRequestsHang(t *testing.T) {
	inWorld(t, func(w *world) {
		rounds := w.follow()
		<-rounds
		for second := range uint64(30) {
			w.count("n1", 1, 5*second+8, 5*second, 0) // slow, but each gets its answer
			w.count("n2", 1, second+1, 0, 0)
			want := second + 1 - min(second+1, 10)
			if got := (<-rounds).Endpoints[pod].Hanging; got != want {
				t.Fatalf("after %d s, %d requests hang, want %d", second, got, want)
			}
		}
	})
}

func TestACheckFindsANodeThatCanMakeIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.on("n1", func(a *agent) { a.isOld = true })
		for range 20 {
			if results, err := w.Check(w.t.Context(), nodestats.Check{}); err != nil || results[0].Service != "n2" {
				t.Fatal(results, err)
			}
		}
		if asked := w.asked("n1", nodestats.CheckPath); asked > 1 {
			t.Errorf("the old node was asked %d times", asked)
		}
		w.on("n2", func(a *agent) { a.isOld = true })
		if _, err := w.Check(w.t.Context(), nodestats.Check{}); err == nil {
			t.Error("no error")
		}
	})
}

func TestRequestsThatTurnIntoStreamsDoNotHang(t *testing.T) {
	inWorld(t, func(w *world) {
		rounds := w.follow()
		<-rounds
		for second := range uint64(30) {
			// Each request gets its head after a second, and none has ended.
			c := nodestats.Counter{ID: 1, Started: 5, Open: nodestats.Open{Requests: 5*second + 5}}
			c.Host = pod.String()
			w.on("n1", func(a *agent) { a.endpoints = []nodestats.Counter{c} })
			if got := (<-rounds).Endpoints[pod]; got.Hanging != 0 || got.Waiting != 5 {
				t.Fatalf("after %d s, %d of %d waiting requests hang", second, got.Hanging, got.Waiting)
			}
		}
	})
}

func TestTheOpenCountsOfAllNodesAddUp(t *testing.T) {
	inWorld(t, func(w *world) {
		c := nodestats.Counter{Open: nodestats.Open{Requests: 2, Connections: 3}}
		c.Host = pod.String()
		for _, node := range []string{"n1", "n2"} {
			w.on(node, func(a *agent) { a.endpoints = []nodestats.Counter{c} })
		}
		if got := (<-w.follow()).Endpoints[pod].Open; got != (nodestats.Open{Requests: 4, Connections: 6}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestANodeThatHangsDelaysFewRounds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.on("n2", func(a *agent) { a.delay = time.Hour })
		rounds := w.follow()
		<-time.After(time.Minute)
		if len(rounds) < 30 {
			t.Errorf("%d rounds in a minute", len(rounds))
		}
	})
}

func TestACheckSoonGivesUpANodeThatHangs(t *testing.T) {
	inWorld(t, func(w *world) {
		first, err := w.Check(w.t.Context(), nodestats.Check{})
		if err != nil {
			t.Fatal(err)
		}
		w.on(first[0].Service, func(a *agent) { a.delay = time.Hour })
		began := time.Now()
		if _, err := w.Check(w.t.Context(), nodestats.Check{}); err != nil || time.Since(began) > nodestats.MaxCheckTime {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
	})
}

func TestAClosedSubscriptionGathersNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		closed := w.Subscribe(collector.Interest{})
		closed.Close()
		w.visit("n1", shop, 7, 0)
		sum(w.t.Context(), w.Subscribe(collector.Interest{}))
		if got := sum(w.t.Context(), closed); got.Total != 0 {
			t.Errorf("it has gathered %d requests", got.Total)
		}
	})
}

func TestASlowSubscriberTakesWhatAFasterOneHasRead(t *testing.T) {
	inWorld(t, func(w *world) {
		charts := w.Subscribe(collector.Interest{Use: true})
		status := w.Subscribe(collector.Interest{})
		sum(w.t.Context(), status)
		for range 3 {
			<-time.After(10 * time.Second)
			sum(w.t.Context(), charts)
		}
		status.Round(w.t.Context(), func(r collector.Reading) {
			if r.Sample.Window != 3*time.Second {
				t.Errorf("three samples of a second cover %s", r.Sample.Window)
			}
		})
		if asked := w.asked("n1", nodestats.SamplePath); asked != 4 {
			t.Errorf("%d requests, want 4", asked)
		}
	})
}

func TestIdleRoutesReachTheSubscriberThatAskedForThem(t *testing.T) {
	inWorld(t, func(w *world) {
		w.visit("n1", shop, 0, 0)
		w.Subscribe(collector.Interest{IdleRoutes: true}).Round(w.t.Context(), func(r collector.Reading) {
			if r.Name == "n1" && len(r.Sample.Traffic) != 1 {
				t.Errorf("got %+v", r.Sample.Traffic)
			}
		})
	})
}

func TestTheSamplesOfANodeDoNotOverlap(t *testing.T) {
	inWorld(t, func(w *world) {
		w.on("n1", func(a *agent) { a.delay = time.Second })
		go sum(w.t.Context(), w.Subscribe(collector.Interest{Use: true}))
		go sum(w.t.Context(), w.Subscribe(collector.Interest{}))
		for want := 1; want <= 2; want++ {
			<-time.After(900 * time.Millisecond)
			if asked := w.asked("n1", nodestats.SamplePath); asked != want {
				t.Errorf("%d requests have begun, want %d", asked, want)
			}
		}
	})
}

func TestAFollowerSlowsDownInALargeClusterAndSkipsLostNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 299 {
			w.addNode(fmt.Sprint("more-", i))
		}
		ct.EditStatus(w.cluster, "n2", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
		rounds := w.follow()
		first := <-rounds
		if interval := (<-rounds).Time.Sub(first.Time); interval != 3*time.Second {
			t.Errorf("300 nodes are asked every %s", interval)
		}
		if asked := w.asked("n2", nodestats.EndpointsPath); asked > 0 {
			t.Errorf("the lost node was asked %d times", asked)
		}
	})
}

func TestOnlyAPodWithHostNetworkHasItsNodesAddress(t *testing.T) {
	cluster := ct.New(t)
	node := ct.Node("n1", 10, time.Now())
	node.Spec.PodCIDRs = []string{"10.1.0.0/24"}
	cluster.Create(node)
	for hasHostNetwork, want := range map[bool]string{false: "[10.1.0.5]", true: "[10.1.0.5 10.1.0.0]"} {
		p := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n1", HostNetwork: hasHostNetwork}}
		p.Status.PodIPs = []corev1.PodIP{{IP: pod.String()}}
		if got := fmt.Sprint(collector.Addresses(cluster.Store.View(), p)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
