package sites

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

var (
	asleep   = appsleep.MarkAsleep(1)
	serviceA = types.NamespacedName{Namespace: "default", Name: "a"}
	// These pods answer with "a" and "b".
	podA = discoveryv1.Endpoint{Addresses: []string{"10.42.0.1"}}
	podB = discoveryv1.Endpoint{Addresses: []string{"10.42.0.2"}}
)

// mark gives serviceA a mark and endpoints.
func (f *fixture) mark(mark appsleep.Mark, endpoints ...discoveryv1.Endpoint) {
	slice := f.services.Get(serviceA).Slices[0].DeepCopy()
	slice.Labels[appsleep.Label] = string(mark)
	slice.Endpoints = endpoints
	f.services.SetSlice(slice, slice)
}

// awaitActivity waits until the site process reports this mark for serviceA, and whether it is in use.
func (f *fixture) awaitActivity(mark appsleep.Mark, inUse bool) {
	f.t.Helper()
	f.await(func() string {
		unused := types.NamespacedName{Namespace: "default", Name: "unused"}
		pod := netip.MustParseAddr(podA.Addresses[0])
		all, err := f.sites.Activity([]appsleep.Target{{NamespacedName: serviceA}, {NamespacedName: unused}, {Pod: pod}})
		if err != nil {
			return err.Error()
		}
		if a := all[0]; a == nil || a.Mark != mark || (a.Open > 0) != inUse || all[1] != nil || all[2] == nil {
			return fmt.Sprintf("the activities are %+v, %+v and %+v", all[0], all[1], all[2])
		}
		return ""
	})
}

// expectLater starts a check, and returns a function that waits for its result.
func (f *fixture) expectLater(check string) func() {
	result := make(chan string, 1)
	go func() { result <- f.mismatch(check) }()
	return func() {
		f.t.Helper()
		if m := <-result; m != "" {
			f.t.Error(m)
		}
	}
}

func TestSleepCrossesTheSiteProcessAfterItsRestart(t *testing.T) {
	var wake atomic.Pointer[appsleep.WakeRequest]
	restarted := make(chan struct{})
	f := newFixture(t, func(c *Config) {
		c.Wake = func(r appsleep.WakeRequest) { wake.Store(&r) }
		c.Warn = func(string, string) { close(restarted) }
	})
	f.apply(ingresstest.New("i", "default a"))
	f.mark(asleep, podA)
	f.awaitActivity(asleep, false)
	f.child.Load().Kill()
	<-restarted
	f.awaitActivity(asleep, false)

	done := f.expectLater("h/ -> 200 b")
	f.awaitActivity(asleep, true)
	want := appsleep.WakeRequest{Namespace: "default", Service: "a", Client: netip.MustParseAddr("127.0.0.1"), Site: "ingress/i"}
	f.await(func() string {
		if got := wake.Load(); got == nil || *got != want {
			return fmt.Sprintf("the wake is %+v, want %+v", got, want)
		}
		return ""
	})

	terminating := podA
	terminating.Conditions = discoveryv1.EndpointConditions{Ready: ptr.To(false), Serving: ptr.To(true), Terminating: ptr.To(true)}
	f.mark(appsleep.MarkAwake, terminating)
	f.awaitActivity(appsleep.MarkAwake, true)
	f.mark(appsleep.MarkAwake, terminating, podB)
	done()
	f.awaitActivity(appsleep.MarkAwake, false)
}

func TestWaitersAreRejectedWhenTheMarkGoes(t *testing.T) {
	f := newFixture(t) // it has no Config.Wake
	f.mark(asleep)
	f.apply(ingresstest.New("i", "default a"))
	done := f.expectLater("h/ -> 503; !Retry-After:")
	f.awaitActivity(asleep, true)
	f.mark("")
	done()
}

func TestAPodThatPoliciesDenyGetsNoWaiter(t *testing.T) {
	f := newFixture(t, func(c *Config) {
		c.Permits = func(backend netip.AddrPort) bool { return backend.Addr().String() != podA.Addresses[0] }
	})
	f.mark(asleep)
	f.apply(ingresstest.New("i", "default a"))
	done := f.expectLater("h/ -> 200 b")
	f.awaitActivity(asleep, true)
	f.mark(appsleep.MarkAwake, podA)
	f.awaitActivity(appsleep.MarkAwake, true)
	f.mark(appsleep.MarkAwake, podA, podB)
	done()
}
