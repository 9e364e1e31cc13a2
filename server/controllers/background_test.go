package controllers_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

// webhook is one mutating webhook for all writes.
type webhook admission.Step

func (webhook) Empty() bool                                           { return false }
func (webhook) MayCall(*kinds.Kind, admission.Operation, string) bool { return true }
func (webhook) Validate(context.Context, *admission.Attributes) error { return nil }
func (h webhook) Mutate(ctx context.Context, a *admission.Attributes, _ []admission.Step) error {
	return h(ctx, a)
}

func markDone(v fsm.View, k fsm.Key, _ time.Time) (p controllers.Plan) {
	if o, ok := v.Get(k); ok && o.Value.GetLabels()["done"] == "" {
		next := o.Value.DeepCopyObject().(fsm.Value)
		next.SetLabels(map[string]string{"done": "yes"})
		p.Update(configs, next)
	}
	return p
}

func TestAWebhookHoldsUpOnlyItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Create(config("slow"), config("a"), config("undone"))
		r := &recorder{plan: markDone}
		release := make(chan struct{})
		run(t, c, r.controller(), c.Writer.WithDynamic(webhook(func(_ context.Context, a *admission.Attributes) error {
			switch a.Name {
			case "slow":
				<-release
			case "undone":
				a.Object.SetLabels(nil)
				a.Mutated = true
			}
			return nil
		})))
		done := func(name string) bool { return ct.Get[*corev1.ConfigMap](c, name).Labels["done"] != "" }
		changed := ct.Get[*corev1.ConfigMap](c, "slow").DeepCopy()
		changed.Data = map[string]string{"k": "v"}
		c.Put(changed)
		c.Create(config("b"))
		synctest.Wait()
		if !done("a") || !done("b") || done("slow") || r.count("slow") != 1 || r.count("undone") != 1 {
			t.Errorf("while the webhook hangs: planned %v", r.planned)
		}
		close(release)
		synctest.Wait()
		if !done("slow") || ct.Get[*corev1.ConfigMap](c, "slow").Data["k"] != "v" {
			t.Error("the key was not planned again on the newer object")
		}
	})
}

func TestChangesCallWebhooksSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		var p controllers.Plan
		for i := range 64 {
			c.Create(config(fmt.Sprint(i)))
			p.Delete(configs, ct.Get[*corev1.ConfigMap](c, fmt.Sprint(i)))
		}
		var calls atomic.Int32
		denied := errors.New("denied")
		began := time.Now()
		errs := c.Writer.WithDynamic(webhook(func(_ context.Context, a *admission.Attributes) error {
			calls.Add(1)
			time.Sleep(time.Second)
			if a.Operation == admission.Delete && a.Old.GetName() == "7" {
				return denied
			}
			return nil
		})).Write(t.Context(), "test", p.Changes)
		if left := len(ct.List[*corev1.ConfigMap](c)); left != 1 || errs[7] != denied || calls.Load() != 64 || time.Since(began) != 2*time.Second {
			t.Errorf("%d objects are left after %v and %d calls: %v", left, time.Since(began), calls.Load(), errs)
		}
	})
}
