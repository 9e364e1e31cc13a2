package observer_test

import (
	"context"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

const deployments = "deployments.apps"

func TestASiteThatFailsIsOneProblemWithItsEvidence(t *testing.T) {
	withShop(t, func(w *world) {
		w.as("ann", func() {
			controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data["password"] = []byte("hunter2") })
		})
		w.setTraffic(shopSite, 20, 20)
		w.elapse(15 * time.Second)
		w.wantProblems()
		w.elapse(30 * time.Second)
		w.wantProblems(`^error down deployment/shop: 2/2 ready, but all requests to shop.test/ fail: \d+ of the last \d+ requests got a 5xx status, ` +
			`and Holt does not know why; secret/db changed shortly before .* secret/db key password changed by "ann", rollout: false \| last words of main, previous: false[^\x1b]*$`)
		if sites := w.report().Sites; sites.Healthy != 0 || sites.Total != 1 {
			w.t.Errorf("the sites are counted as %+v", sites)
		}
		if !w.report().Problems[0].Observed {
			w.t.Error("the problem is not marked as observed")
		}
		w.wantText(w.why("ingresses.networking.k8s.io", "shop", nil), true, `\(down\).*\n- error: service/shop: all requests to shop.test/ fail`)
		w.wantText(w.why(deployments, "shop", nil), false, "hunter2|aHVudGVyMg")

		viewer := w.why(deployments, "shop", w.tenant(consoletest.ViewResources...))
		w.wantText(viewer, true, "all requests to shop.test/ fail")
		w.wantText(viewer, false, "last words|key password")
		w.wantText(w.why(deployments, "shop", w.tenant(append(consoletest.ViewResources, "pods/log")...)), true, "last words")
		w.wantText(w.why(deployments, "shop", w.tenant("deployments")), false, "shop.test")

		w.setTraffic(shopSite, 20, 0)
		w.elapse(20 * time.Second)
		w.wantProblems(`still uses the old value .*\(advisory\)$`)
	})
}

func TestWhichTrafficCountsAsFailing(t *testing.T) {
	for name, test := range map[string]struct {
		total, failed uint64
		want          []string
	}{
		"a few errors":       {total: 100, failed: 4},
		"a third":            {90, 30, []string{"^error degraded deployment/shop: 2/2 ready, but 33% of the requests"}},
		"a single visitor":   {1, 1, []string{"^error down deployment/shop"}},
		"no visitors at all": {},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(w *world) {
				w.setTraffic(shopSite, test.total, test.failed)
				w.elapse(2 * time.Minute)
				w.wantProblems(test.want...)
			})
		})
	}
}

func TestABurstOfErrorsIsNoProblem(t *testing.T) {
	withShop(t, func(w *world) {
		w.setTraffic(shopSite, 500, 500)
		w.elapse(20 * time.Second)
		w.setTraffic(shopSite, 0, 0)
		for range 10 {
			w.elapse(10 * time.Second)
			w.wantProblems()
		}
	})
}

func TestARolloutEndsTheProblemEvenIfNoVisitorComes(t *testing.T) {
	withShop(t, func(w *world) {
		w.SetImage("shop", "shop:2")
		w.elapse(time.Second)
		w.setTraffic(shopSite, 5, 5)
		w.elapse(time.Minute)
		w.wantProblems(`deployment/shop image shop:1 → shop:2 by "", rollout: true`)
		w.setTraffic(shopSite, 0, 0)
		w.elapse(2 * time.Minute)
		w.wantProblems("most recently 2m.* ago")
		w.SetImage("shop", "shop:3")
		w.elapse(time.Second)
		w.wantProblems()
	})
}

func TestARolloutBehindAProxyEndsTheProblemUntilTheNextFailure(t *testing.T) {
	withShop(t, func(w *world) {
		w.AddApp("default/backend", 1)
		w.setTraffic(shopSite, 5, 5)
		w.elapse(time.Minute)
		w.setTraffic(shopSite, 0, 0)
		w.AddApp("default/unrelated", 1)
		w.elapse(time.Minute)
		w.wantProblems("^error down deployment/shop")
		site, _ := w.Store.View().Get(keyOf("ingresses.networking.k8s.io", "shop"))
		x := diagnosis.Examiner{Config: w.cfg, View: w.Store.View(), Now: time.Now()}
		if main := x.Examine(w.t.Context(), site).Findings[0]; !main.OfTraffic {
			w.t.Errorf("holt deploy would wait for %+v", main)
		}
		w.SetImage("backend", "backend:2")
		w.elapse(20 * time.Second)
		w.wantProblems()
		w.setTraffic(shopSite, 1, 1)
		w.elapse(20 * time.Second)
		w.wantProblems("^error down deployment/shop")
	})
}

func TestFailingConnectionsMakeASurveyLookForTheCause(t *testing.T) {
	withShop(t, func(w *world) {
		w.cfg.Listens = func(context.Context, *corev1.Pod, uint16) (bool, error) { return false, nil }
		o, _ := w.Store.View().Get(keyOf("ingresses.networking.k8s.io", "shop"))
		w.Remove(o.Value)
		w.wantProblems()
		w.setTraffic(shopService, 5, 5)
		w.elapse(time.Minute)
		w.wantProblems("^error down service/shop: its targetPort is 80, but pod .* refuses connections")
	})
}

func TestAStartingAppDoesNotMakeItsSiteAnError(t *testing.T) {
	withShop(t, func(w *world) {
		w.Cluster.Agent.Sick["shop:1"] = true
		w.AddApp("default/new", 1)
		site := shopSite
		site.Name = "new"
		site.Host = "new.test"
		w.setTraffic(site, 9, 9)
		w.elapse(50 * time.Second)
		w.wantProblems("^warning progressing deployment/new: 0/1 ready", "^warning progressing ingress/new: service/new: has no ready endpoint")
		w.elapse(5 * time.Minute)
		w.wantProblems("^error down deployment/new: 0/1 ready", "^error down ingress/new: .* <- default/deployment/new$")
	})
}

func TestASiteThatFindsNothingSinceAChange(t *testing.T) {
	withShop(t, func(w *world) {
		setNotFound := func(count uint64) { w.setOutcome(shopSite, 9, nodestats.NotFound, count) }
		setNotFound(9)
		w.elapse(3 * time.Minute)
		w.wantProblems() // these may be crawlers
		w.editSite()
		w.elapse(70 * time.Second)
		w.wantProblems("^error down deployment/shop: .* all requests to shop.test/ get the status 404: .* ingress/shop label edited")
		setNotFound(8)
		w.elapse(25 * time.Second)
		w.wantProblems()
	})
}

func TestAKnownRiskExplainsFailingRequests(t *testing.T) {
	withShop(t, func(w *world) {
		controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data["password"] = []byte("hunter2\n") })
		w.wantProblems()
		w.setTraffic(shopSite, 20, 20)
		w.elapse(time.Minute)
		w.wantProblems(`a possible cause: pod/shop-.*: secret/db: the value of its key password ends with a newline \| unless`)
		w.wantText(w.why(deployments, "shop", w.tenant(consoletest.ViewResources...)), false, "newline")
	})
}

func TestABrokenRouteIsNotBlamedOnItsApp(t *testing.T) {
	withShop(t, func(w *world) {
		controllertest.Edit(w.Cluster.Cluster, "shop", func(s *corev1.Service) { s.Spec.Ports[0].Port = 8080 })
		w.setTraffic(shopSite, 20, 20)
		w.elapse(2 * time.Minute)
		w.wantProblems("^error down ingress/shop: service/shop: has no TCP port 80 .* service/shop ports")
		w.wantText(w.why(deployments, "shop", nil), true, "error: ingress/shop: service/shop: has no TCP port 80")
	})
}

func TestTheLogExplainsFailingRequestsOnlyToItsReaders(t *testing.T) {
	withShop(t, func(w *world) {
		w.logLine = "dial tcp 127.0.0.1:5432: connect: connection refused"
		w.setOutcome(shopSite, 9, "500", 9)
		w.elapse(time.Minute)
		w.wantProblems(`2/2 ready, but .* status 500; a possible cause: the program connects to localhost, .* \| if the server runs in another pod`)
		w.wantText(w.why(deployments, "shop", nil), true, "a possible cause: the program connects to localhost")
		w.wantText(w.why(deployments, "shop", w.tenant(consoletest.ViewResources...)), false, "localhost")
	})
}

func TestAnOldValueMayExplainFailingRequests(t *testing.T) {
	withShop(t, func(w *world) {
		controllertest.Edit(w.Cluster.Cluster, "db", func(s *corev1.Secret) { s.Data["password"] = []byte("new") })
		w.setOutcome(shopSite, 9, "500", 9)
		w.elapse(90 * time.Second)
		w.wantProblems(`^error down .* a possible cause: .*secret/db: has changed since .* \| restart the pods`)
	})
}

func TestAStrayPodDoesNotMakeAServiceDown(t *testing.T) {
	withShop(t, func(w *world) {
		w.cfg.Listens = func(_ context.Context, pod *corev1.Pod, _ uint16) (bool, error) { return pod.Name != "a-worker", nil }
		w.Add("pods", "default/a-worker", `metadata: {labels: {app: shop}}, spec: {containers: [{name: c, image: "shop:1"}]}`)
		w.elapse(2 * time.Minute)
		w.wantProblems(`^warning at-risk ingress/shop: service/shop: its selector app=shop also matches the pods of pod/a-worker, which refuse`)
	})
}

func TestAServiceThatSelectsASecondInstance(t *testing.T) {
	withShop(t, func(w *world) {
		w.Add(deployments, "default/staging", consoletest.Workload("shop", 1))
		w.elapse(2 * time.Minute)
		w.wantProblems()
		w.Add("services", "default/staging", `spec: {selector: {app: shop}, ipFamilies: [IPv4], ports: [{port: 80}]}`)
		w.wantProblems(`service/shop: its selector app=shop matches the pods of deployment/staging as well as .*\(advisory\)$`)
	})
}

func TestASiteDoesNotWaitForAnAppThatIsStuck(t *testing.T) {
	withShop(t, func(w *world) {
		w.Cluster.Agent.Sick["i"] = true
		w.Add(deployments, "default/new", `spec: {selector: {matchLabels: {app: new}}, template: {metadata: {labels: {app: new}},
			spec: {volumes: [{name: v, persistentVolumeClaim: {claimName: gone}}], containers: [{name: main, image: i}]}}}`)
		w.Add("services", "default/new", `spec: {selector: {app: new}, ipFamilies: [IPv4], ports: [{port: 80}]}`)
		w.AddIngress("default/new", "new.test", "new")
		w.Run()
		for _, pod := range controllertest.List[*corev1.Pod](w.Cluster.Cluster) {
			if pod.Labels["app"] == "new" {
				pod.Spec.NodeName = ""
				pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
				w.Put(pod)
			}
		}
		<-time.After(time.Minute)
		w.wantProblems("^error down deployment/new: .*does not exist", `^error down ingress/new: .* \| fix the problem of deployment/new +<- `)
	})
}

func TestALaterChangeIsNotBlamed(t *testing.T) {
	withShop(t, func(w *world) {
		w.setTraffic(shopSite, 20, 20)
		w.elapse(3 * time.Minute)
		w.as("ann", func() { w.Add("networkpolicies.networking.k8s.io", "default/open", `spec: {ingress: [{}]}`) })
		w.elapse(time.Second)
		why := w.why(deployments, "shop", nil)
		w.wantText(why, true, "all requests to shop.test/ fail")
		w.wantText(why, false, "networkpolicy/open")
	})
}

func TestARolloutDoesNotEndAProblemThatItsFirstVisitorStillHas(t *testing.T) {
	withShop(t, func(w *world) {
		w.setTraffic(shopSite, 5, 5)
		w.elapse(time.Minute)
		w.SetImage("shop", "shop:2")
		w.setTraffic(shopSite, 1, 1)
		w.elapse(21 * time.Second)
		w.setTraffic(shopSite, 0, 0)
		w.elapse(time.Minute)
		w.wantProblems("^error down deployment/shop: .* all requests to shop.test/ fail")
		w.setTraffic(shopSite, 1, 0)
		w.elapse(21 * time.Second)
		w.wantProblems()
	})
}

func TestAnAppsProblemNamesItsFailingSite(t *testing.T) {
	withShop(t, func(w *world) {
		w.setTraffic(shopSite, 20, 20)
		w.elapse(time.Minute)
		w.wantText(w.report().Problems[0].FailingSite, true, "^default/ingress/shop$")
	})
}

func TestASiteWithAReadyPodIsNotDown(t *testing.T) {
	withShop(t, func(w *world) {
		w.Crash("default")
		w.wantText(w.why("ingresses.networking.k8s.io", "shop", nil), true, `ingress/shop in default \(degraded\)`)
	})
}

func TestARejectedReleaseDoesNotHideAnOutage(t *testing.T) {
	withShop(t, func(w *world) {
		controllertest.Edit(w.Cluster.Cluster, "shop", func(d *appsv1.Deployment) { d.Annotations[guard.Annotation] = "1m" })
		w.SetImage("shop", "shop:2")
		w.Run()
		for _, set := range controllertest.List[*appsv1.ReplicaSet](w.Cluster.Cluster) {
			if guard.StateOf(set.Annotations) == guard.Trying {
				set.Annotations[guard.StateAnnotation] = string(guard.Rejected)
				w.Put(set)
			}
		}
		w.elapse(time.Minute)
		w.wantProblems("^error failed deployment/shop: .*its guard rejected revision 2")
		w.setTraffic(shopSite, 20, 20)
		w.elapse(time.Minute)
		w.wantProblems("^error down deployment/shop: .*all requests to shop.test/ fail")
	})
}
