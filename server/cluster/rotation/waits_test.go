package rotation

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/peers"
)

// agents answers for the node at each address. The status 0 is silence.
type agents func(address string) (status int, body string)

func (a agents) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := a(r.URL.Hostname())
	if status == 0 {
		<-r.Context().Done()
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// round returns a function that lists the waits of the first phase. Each node's address is its name.
func round(t *testing.T, a agents, nodes ...string) func() []holtapi.RotationWait {
	c := controllertest.New(t)
	ca, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	c.Put(clusterkeys.Secret(ca, []byte("gossip")))
	for _, name := range nodes {
		c.Put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: name}}}})
	}
	h := &Handler{Members: func() []consensus.Member { return nil }, Agents: &peers.Agents{Transport: a}}
	return func() []holtapi.RotationWait {
		return h.waits(t.Context(), c.Store.View(), holtapi.RotationState{Phase: holtapi.PhaseAdd, Keys: holtapi.RotatableKeys})
	}
}

func TestWaitsForNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := round(t, func(node string) (int, string) {
			return map[string]int{"done": 200, "busy": 200, "stuck": 200}[node], map[string]string{
				"done": `{}`, "busy": `{"pods": ["shop/web"]}`, "stuck": `{"behind": "\u001b[2Jfull disk"}`}[node]
		}, "done", "busy", "stuck", "silent")()
		var got []string
		for _, w := range waits {
			got = append(got, fmt.Sprint(w.For, " ", w.Optional))
			if strings.ContainsRune(w.Why, 0x1b) {
				t.Errorf("%s controls the terminal", w.For)
			}
		}
		if want := "[node/silent true node/stuck true pod/shop/web true]"; fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	})
}

func TestOnlyASlowUpdateSuggestsAWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &Handler{Controllers: []controllers.Controller{{
			Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"secrets": controllers.Self},
			Plan: func(fsm.View, fsm.Key, time.Time) controllers.Plan {
				return controllers.Plan{Changes: []controllers.Change{{Resource: "configmaps", Object: &corev1.ConfigMap{}}}}
			},
		}}}
		for _, step := range []struct {
			delay    time.Duration
			revision uint64
			wantHint bool
		}{{0, 1, false}, {slowUpdate - time.Second, 1, false}, {time.Second, 1, true}, {time.Second, 2, false}} {
			time.Sleep(step.delay)
			why := h.controllerWaits(fsm.View{}, &fsm.Object{Key: clusterkeys.Key, Revision: step.revision})[0].Why
			if strings.Contains(why, "webhook") != step.wantHint {
				t.Errorf("%+v: got %q", step, why)
			}
		}
	})
}

// Force skips silent nodes, so it must come to a round in which no node is left unasked.
func TestALargeClusterWithManySilentNodes(t *testing.T) {
	const (
		nodes  = 3000
		silent = 1000
	)
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range nodes {
			names = append(names, fmt.Sprint(map[bool]string{true: "silent", false: "live"}[i < silent], i))
		}
		var answers atomic.Int64
		next := round(t, func(node string) (int, string) {
			if strings.HasPrefix(node, "silent") {
				return 0, ""
			}
			answers.Add(1)
			return 200, "{}"
		}, names...)
		waits := next()
		for rounds := 1; !waits[0].Optional; rounds++ {
			waits = next()
			if rounds > 10 {
				t.Fatalf("%d waits are left, beginning with %+v", len(waits), waits[0])
			}
		}
		before := answers.Load()
		waits = next()
		if len(waits) != silent || answers.Load() != before {
			t.Errorf("%d waits, and %d nodes were asked again", len(waits), answers.Load()-before)
		}
	})
}
