package acme

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

func TestWaitsForNodesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opens := time.Now().Add(openTimeout + time.Second)
		p := &publisher{
			secrets: secrets{view: func() fsm.View { return fsm.View{} }},
			serving: func(fsm.View) []*corev1.Node {
				if time.Now().Before(opens) {
					return nil
				}
				return []*corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "silent"}}}
			},
			confirm: func(ctx context.Context, _ *corev1.Node, _ uint64) error {
				<-ctx.Done()
				return ctx.Err()
			},
		}
		if err := p.awaitAnyNode(t.Context()); !errors.Is(err, errNoNode) {
			t.Errorf("without a node: %v", err)
		}
		if err := p.awaitAnyNode(t.Context()); err != nil {
			t.Errorf("with a node that opens its ports a second later: %v", err)
		}
		if err := p.awaitNodes(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "node silent") {
			t.Errorf("with a node that does not answer: %v", err)
		}
	})
}
