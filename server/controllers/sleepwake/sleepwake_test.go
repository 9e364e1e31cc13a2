package sleepwake_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/objects/podmove"
)

func TestOnlyAWakeThatOutlastsItsClientsIsTooSlow(t *testing.T) {
	forBothKinds(t, func(w *world) {
		for _, took := range []time.Duration{appsleep.MaxWait + time.Second, appsleep.MaxWait - time.Second} {
			w.reach(appsleep.Asleep)
			w.requestWake()
			time.Sleep(took)
			w.settle()
			if status := w.app().Status; status.WakeWasTooSlow != (took > appsleep.MaxWait) {
				w.t.Errorf("after a wake of %v, the status is %+v", took, status)
			}
		}
	})
}

func TestSleepAndWake(t *testing.T) {
	forBothKinds(t, func(w *world) {
		generation := w.app().Value.GetGeneration()
		claims := ct.List[*corev1.PersistentVolumeClaim](w.Cluster)
		for range 2 {
			w.runUntil(appsleep.FallingAsleep, idleTime-2*time.Second)
			w.wantPhase(appsleep.Awake, "")
			w.reach(appsleep.Asleep)
			w.wantPods("")

			w.questions = 0
			w.runUntil(appsleep.Awake, 24*time.Hour)
			w.Idle(w.loops...)
			for _, l := range w.loops {
				if !l.Next().IsZero() || w.questions > 0 {
					w.t.Fatalf("a sleeping app causes work: %d questions, and %s plans again at %v", w.questions, l.Name, l.Next())
				}
			}
			if !w.proxies["n1"].mark.IsAsleep() {
				w.t.Fatalf("the mark is %q", w.proxies["n1"].mark)
			}

			w.requestWake()
			time.Sleep(250 * time.Millisecond)
			w.settle()
			w.wantPhase(appsleep.Awake, "")
			w.wantPods("v1 v1")
			lastWake := w.app().Status.LastWake
			if lastWake != "woken by a connection to service/web, and was ready after 250ms" || w.proxies["n1"].mark != appsleep.MarkAwake {
				w.t.Fatalf("it was %s, and the mark is %q", lastWake, w.proxies["n1"].mark)
			}
		}
		if w.app().Value.GetGeneration() != generation {
			w.t.Error("the spec has changed")
		}
		for _, claim := range claims {
			if now := ct.Get[*corev1.PersistentVolumeClaim](w.Cluster, claim.Name); now.ResourceVersion != claim.ResourceVersion {
				w.t.Errorf("the claim %s has changed, and has the owners %v", claim.Name, now.OwnerReferences)
			}
		}
	})
}

func TestWhatKeepsAnAppAwake(t *testing.T) {
	for detail, change := range map[string]func(*proxy){
		"a connection to service/web was open":      func(p *proxy) { p.open = 1 },
		"a connection to service/headless was open": func(p *proxy) { p.openToHeadless = 1 },
		"a connection to pod/web-":                  func(p *proxy) { p.openToPods = 1 },
		"refused the last client of service/web":    func(p *proxy) { *p = proxy{refused: true, lastUsed: time.Now().Add(time.Second)} },
		"node n2 did not report its connections":    func(p *proxy) { p.isSilent = true },
		"a node has not confirmed":                  func(p *proxy) { p.isStuck = true },
	} {
		inWorld(t, newDeployment(), func(w *world) {
			w.Create(newService("headless", corev1.ClusterIPNone))
			change(w.proxies["n2"])
			w.runUntil(appsleep.Asleep, idleTime+15*time.Second)
			w.wantPhase(appsleep.Awake, detail)
			w.wantPods("v1 v1")
			*w.proxies["n2"] = proxy{}
			w.reach(appsleep.Asleep)
		})
	}
}

func TestTheLastClientOfAnyNodeCounts(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		w.runUntil(appsleep.FallingAsleep, 40*time.Second)
		w.proxies["n2"].lastUsed = time.Now()
		w.runUntil(appsleep.FallingAsleep, idleTime-time.Second)
		w.wantPhase(appsleep.Awake, "")
		w.runUntil(appsleep.Asleep, 2*time.Second)
		w.wantPods("")
	})
}

func TestAClientWhileAnAppFallsAsleep(t *testing.T) {
	for name, arrive := range map[string]func(*world){
		"is held, and asks for a wake": (*world).requestWake,
		"has got through":              func(w *world) { w.proxies["n2"].open = 1 },
		"is on a node that has joined since the others answered": func(w *world) {
			w.questions = 0
			for w.questions == 0 { // until the nodes have answered with the mark
				time.Sleep(time.Until(w.loops[0].Next()))
				w.loops[0].Step()
				synctest.Wait()
			}
			w.addNode("n3").open = 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, newDeployment(), func(w *world) {
				w.reach(appsleep.FallingAsleep)
				w.forbidPods("v1")
				arrive(w)
				w.runUntil(appsleep.Asleep, 30*time.Second)
				w.wantPhase(appsleep.Awake, "")
				w.wantPods("v1 v1")
			})
		})
	}
}

func TestTheMarkOfAnEarlierSleepConfirmsNothing(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		w.reach(appsleep.FallingAsleep)
		for _, p := range w.proxies {
			p.isStuck = true
		}
		w.requestWake()
		w.staysUp()
	})
}

func TestAnAppInTroubleStaysAwake(t *testing.T) {
	forBothKinds(t, func(w *world) {
		ct.EditStatus(w.Cluster, w.activePods()[0].Name, func(pod *corev1.Pod) { ct.SetReady(pod, false, time.Now()) })
		w.staysUp()
	})
}

func TestAnAppStaysAwakeWhileItMightNotWake(t *testing.T) {
	for name, c := range map[string]struct {
		set    func(w *world, isOn bool)
		detail string
	}{
		"a missing Secret": {func(w *world, isOn bool) { w.lacksSecret = isOn }, "its next pod could not have started"},
		"a cordon": {func(w *world, isOn bool) {
			ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = isOn })
		}, "node n1 was cordoned or tainted"},
		"a taint": {func(w *world, isOn bool) {
			taint := corev1.Taint{Key: "reserved", Effect: corev1.TaintEffectPreferNoSchedule}
			if isOn {
				taint.Effect = corev1.TaintEffectNoSchedule
			}
			ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{taint} })
		}, "node n1 was cordoned or tainted"},
	} {
		t.Run(name, func(t *testing.T) {
			forBothKinds(t, func(w *world) {
				c.set(w, true)
				w.staysUp()
				w.wantPhase(appsleep.Awake, c.detail)
				c.set(w, false)
				w.reach(appsleep.Asleep)
			})
		})
		t.Run(name+" while the app falls asleep", func(t *testing.T) {
			forBothKinds(t, func(w *world) {
				w.reach(appsleep.FallingAsleep)
				c.set(w, true)
				w.staysUp()
				w.wantPhase(appsleep.Awake, c.detail)
			})
		})
	}
}

func TestAnOriginalOnALostNodeDoesNotKeepItsAppAwake(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		original := podmove.Start(w.activePods()[0], podmove.NodeFailure, time.Now())
		ct.SetReady(original, false, time.Now())
		w.Put(original)
		w.runUntil(appsleep.Asleep, idleTime/2)
		w.wantPods("v1 v1 v1")
		w.reach(appsleep.Asleep)
		w.runUntil(appsleep.Awake, time.Second)
		w.wantPods("")
	})
}

func TestAWakeDoesNotOvertakeTheDeletionOfThePods(t *testing.T) {
	forBothKinds(t, func(w *world) {
		w.reach(appsleep.FallingAsleep)
		all := w.loops
		w.loops = all[:1]
		w.reach(appsleep.Asleep)
		w.wantPods("v1 v1")
		w.requestWake()
		w.wantPhase(appsleep.Waking, "")
		w.wantPods("")
		w.loops = all
		w.settle()
		w.wantPods("v1 v1")
	})
}

func newDeploymentWithClaim() *appsv1.Deployment {
	d := newDeployment()
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: source}}
	return d
}

func TestNewPodsWaitForTheOldOnesOnlyIfTheyShareData(t *testing.T) {
	for d, want := range map[*appsv1.Deployment]string{newDeployment(): "v1 v1", newDeploymentWithClaim(): ""} {
		inWorld(t, d, func(w *world) {
			w.kubelet.Slow = true
			w.reach(appsleep.Asleep)
			w.requestWake()
			w.settle()
			w.wantPods(want)
			w.kubelet.Slow = false
			w.settle()
			w.wantPods("v1 v1")
		})
	}
}

// A deleted pod of a lost node stays until the node returns.
func TestALostNodeDoesNotBlockAWake(t *testing.T) {
	t.Run("lost during the wake", func(t *testing.T) {
		inWorld(t, newDeploymentWithClaim(), func(w *world) {
			w.reach(appsleep.Asleep)
			w.kubelet.Missing = map[string]bool{"v1": true}
			w.requestWake()
			w.settle()
			w.kubelet.Slow = true
			for _, pod := range w.activePods() {
				w.Delete(pod)
			}
			w.kubelet.Missing = nil
			w.settle()
			w.wantPods("v1 v1")
		})
	})
	t.Run("lost while the pods stop", func(t *testing.T) {
		inWorld(t, newDeploymentWithClaim(), func(w *world) {
			w.kubelet.Slow = true
			w.reach(appsleep.Asleep)
			w.requestWake()
			w.runUntil(appsleep.Awake, corev1.DefaultTerminationGracePeriodSeconds*time.Second)
			w.wantPods("")
			w.runUntil(appsleep.Awake, 15*time.Second)
			w.wantPods("v1 v1")
		})
	})
}

func TestANewLeaderContinuesInEachPhase(t *testing.T) {
	forBothKinds(t, func(w *world) {
		for _, phase := range []appsleep.Phase{appsleep.FallingAsleep, appsleep.Asleep} {
			w.elect()
			w.reach(phase)
		}
		w.elect()
		w.Idle(w.loops...)
		w.requestWake()
		w.elect()
		w.reach(appsleep.Awake)
		w.wantPods("v1 v1")
	})
}

func TestAnAppThatIsScaledToZeroNeverWakes(t *testing.T) {
	forBothKinds(t, func(w *world) {
		w.reach(appsleep.Asleep)
		w.forbidPods("v1")
		w.scale(0)
		w.setImage("v2") // the old ReplicaSet is then scaled down only after the Deployment's status has been written
		w.requestWake()
		w.loops[1].Step()
		w.loops[0].Step()
		w.loops[2].Step()
		w.settle()
		w.wantPhase("", "")
		w.requestWake()
		w.settle()
		w.wantPods("")
		if mark := w.proxies["n1"].mark; mark != "" {
			w.t.Errorf("clients wait because of the mark %q", mark)
		}
		w.scale(1)
		w.reach(appsleep.Awake)
		w.wantPods("v2")
	})
}

func TestAnAppThatIsBeingDeletedNeverWakes(t *testing.T) {
	d := newDeployment()
	d.Finalizers = []string{"example.com/wait"}
	inWorld(t, d, func(w *world) {
		w.reach(appsleep.Asleep)
		w.forbidPods("v1")
		w.Delete(ct.Get[*appsv1.Deployment](w.Cluster, "web"))
		w.requestWake()
		w.settle()
	})
}

func TestAnObstacleWakesAnApp(t *testing.T) {
	for reason, change := range map[string]func(*world){
		"has the UDP port 80":      editService(func(s *corev1.Service) { s.Spec.Ports[0].Protocol = corev1.ProtocolUDP }),
		"the traffic policy Local": editService(func(s *corev1.Service) { *s.Spec.InternalTrafficPolicy = "Local" }),
		"another proxy serves":     editService(func(s *corev1.Service) { s.Labels = map[string]string{serviceproxy.NameLabel: "other"} }),
		"another controller serves the Ingress": func(w *world) {
			w.Create(ingresstest.New("site", "class other", "Prefix a.test/ web"))
		},
		"leads to its headless Service": func(w *world) {
			w.Create(ingress.NewClass(true), newService("pods", corev1.ClusterIPNone))
			w.settle()
			w.Create(ingresstest.New("site", "default pods"))
		},
		"is a webhook": func(w *world) {
			service := &admissionregistrationv1.ServiceReference{Namespace: "default", Name: "web"}
			w.Put(&admissionregistrationv1.ValidatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: "hook"},
				Webhooks: []admissionregistrationv1.ValidatingWebhook{{ClientConfig: admissionregistrationv1.WebhookClientConfig{Service: service}}}})
		},
		"use hostNetwork": func(w *world) {
			w.edit(func(_ *metav1.ObjectMeta, _ *int32, t *corev1.PodTemplateSpec) { t.Spec.HostNetwork = true })
		},
		"requires other pods nearby": func(w *world) { w.requireAffinityTo(map[string]string{"app": "cache"}) },
		"is invalid": func(w *world) {
			w.edit(func(meta *metav1.ObjectMeta, _ *int32, _ *corev1.PodTemplateSpec) {
				meta.Annotations[appsleep.Annotation] = "soon"
			})
		},
	} {
		t.Run(reason, func(t *testing.T) {
			inWorld(t, newDeployment(), func(w *world) {
				w.reach(appsleep.Asleep)
				change(w)
				w.settle()
				w.wantPhase(appsleep.CannotSleep, reason)
				w.staysUp()
				if mark := w.proxies["n1"].mark; mark != "" {
					t.Errorf("the mark is %q", mark)
				}
			})
		})
	}
}

func TestAnAffinityToItsOwnPodsLetsAnAppSleep(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		w.requireAffinityTo(w.app().Template.Labels)
		w.reach(appsleep.Asleep)
	})
}

func TestOnDeleteHoldsBackTheUpdateOfASleepingStatefulSet(t *testing.T) {
	inWorld(t, newStatefulSet(), func(w *world) {
		w.reach(appsleep.Asleep)
		ct.Edit(w.Cluster, "web", func(set *appsv1.StatefulSet) {
			set.Spec.UpdateStrategy = appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType}
			set.Spec.Template.Spec.Containers[0].Image = "v2"
		})
		w.staysUp()
		w.wantPhase(appsleep.CannotSleep, "its update strategy is OnDelete")
	})
}

func TestAnAppNeedsAServiceThatCanWakeIt(t *testing.T) {
	inWorld(t, newStatefulSet(), func(w *world) {
		w.Remove(ct.Get[*corev1.Service](w.Cluster, "web"))
		w.staysUp()
		w.wantPhase(appsleep.CannotSleep, "no Service selects its pods")
		w.Create(newService("pods", corev1.ClusterIPNone))
		w.staysUp()
		w.wantPhase(appsleep.CannotSleep, "its Service pods is headless")
		primary := newService("primary", "10.0.0.2")
		primary.Spec.Selector = map[string]string{appsv1.StatefulSetPodNameLabel: "web-0"}
		w.Create(newService("web", "10.0.0.1"), primary)
		w.staysUp()
		w.wantPhase(appsleep.CannotSleep, "the Service primary selects its pods by a label that is not in the pod template")
		w.Remove(ct.Get[*corev1.Service](w.Cluster, "primary"))
		w.reach(appsleep.Asleep)
	})
}

func TestAnAppSleepsOnceHoltServesItsIngress(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		w.Create(ingresstest.New("site", "default web"))
		w.reach(appsleep.CannotSleep)
		w.Create(ingress.NewClass(true))
		w.reach(appsleep.Asleep)
	})
}

func TestTheWakeRoute(t *testing.T) {
	const web = `{"namespace": "default", "service": "web"`
	inWorld(t, newDeployment(), func(w *world) {
		client := ct.Pod("client", nil)
		client.Namespace = "default"
		client.Spec.NodeName = "n1"
		client.Status = corev1.PodStatus{PodIP: "10.9.0.1", PodIPs: []corev1.PodIP{{IP: "10.9.0.1"}}}
		w.Put(client)
		for _, c := range []struct {
			body  string
			code  int
			cause string
		}{
			{"", http.StatusBadRequest, ""},
			{web + `, "client": "nobody"}`, http.StatusBadRequest, ""},
			{web + `, "site": "` + strings.Repeat("a", 5000) + `"}`, http.StatusBadRequest, ""},
			{"null", http.StatusOK, ""},
			{`{"namespace": "other", "service": "web"}`, http.StatusOK, ""},
			{web + `, "client": "10.9.0.1"}`, http.StatusOK, "woken by a connection from pod/client to service/web"},
			{web + `, "client": "192.0.2.1", "site": "ingress/wiki"}`, http.StatusOK, "woken by a request from 192.0.2.1 to ingress/wiki"},
			{web + `, "client": "fe80::1%\n", "site": "ingress/\u001b[2J"}`, http.StatusOK,
				"woken by a connection from fe80::1 to service/web"},
		} {
			w.reach(appsleep.Asleep)
			answer := httptest.NewRecorder()
			w.waker.ServeHTTP(answer, httptest.NewRequest("POST", appsleep.WakePath, strings.NewReader(c.body)))
			if cause := w.app().Status.LastWake; answer.Code != c.code || cause != c.cause {
				t.Errorf("%.80s: got %d and %q, want %d and %q", c.body, answer.Code, cause, c.code, c.cause)
			}
		}
	})
}
