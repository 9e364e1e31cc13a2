package scheduler_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/scheduler"
)

// bindingWebhook validates the binding of the named pod.
type bindingWebhook func(pod string) error

func (bindingWebhook) Empty() bool { return false }
func (bindingWebhook) MayCall(_ *kinds.Kind, _ admission.Operation, sub string) bool {
	return sub == "binding"
}
func (bindingWebhook) Mutate(context.Context, *admission.Attributes, []admission.Step) error {
	return nil
}
func (h bindingWebhook) Validate(_ context.Context, a *admission.Attributes) error {
	if a.Subresource != "binding" {
		return nil
	}
	return h(a.Name)
}

func TestAHangingBindingHoldsUpOnlyItsPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.node("n", func(n *corev1.Node) { n.Status.Capacity[corev1.ResourcePods] = resource.MustParse("2") })
		var calls atomic.Int32
		release := make(chan struct{})
		writer := w.Writer.WithDynamic(bindingWebhook(func(pod string) error {
			if pod != "slow" {
				return nil
			}
			calls.Add(1)
			<-release
			return errors.New("denied")
		}))
		go controllers.Run(t.Context(), scheduler.NewWithWebhooks(func() bool { return true }, nil), w.Store, writer, slog.New(slog.DiscardHandler))
		for _, name := range []string{"slow", "second", "third"} {
			w.pod(name)
			time.Sleep(time.Minute)
		}
		if w.on("second") != "n" || w.on("third") != "" {
			t.Errorf("the hanging pod must keep its room and no more: second is on %q, third on %q", w.on("second"), w.on("third"))
		}
		close(release)
		time.Sleep(time.Minute)
		if w.on("slow") != "" || w.on("third") != "n" || calls.Load() != 1 {
			t.Errorf("after the refusal: slow is on %q after %d calls, third on %q", w.on("slow"), calls.Load(), w.on("third"))
		}
	})
}
