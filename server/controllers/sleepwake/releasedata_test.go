package sleepwake_test

import (
	"encoding/json"
	"path"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/rolloutguard"
)

func TestSleepAndVerdictsOfEachRelease(t *testing.T) {
	releasedata.EachShop(t, func(t *testing.T, dir string) {
		synctest.Test(t, func(t *testing.T) {
			c := ct.New(t)
			putRecordedWorkloads(t, c, dir)
			guarded := ct.Get[*appsv1.Deployment](c, "guarded")
			time.Sleep(time.Until(guarded.CreationTimestamp.Add(time.Hour)))
			w := &world{Cluster: c, t: t, kubelet: c.Kubelet("agent-1"), proxies: map[string]*proxy{"agent-1": {}}}
			w.key = c.Kinds.Of(guarded).Key("shop", "wiki")
			w.elect()
			w.loops = append(w.loops, c.Loop(rolloutguard.NewOptimist()))

			w.settle()
			w.wantPhase(appsleep.Asleep, "")
			w.wantPods("holt.local/toolbox:1 holt.local/toolbox:1 holt.local/toolbox:1") // store, dumped, and the old pod of guarded
			if !guard.HasRejected(ct.Get[*appsv1.Deployment](c, "guarded")) {
				t.Error("the guard has forgotten its rejection")
			}

			w.proxies["agent-1"].open = 1
			testkit.Must(t, w.waker.Wake(t.Context(), appsleep.WakeRequest{Namespace: "shop", Service: "wiki-vip"}, time.Now()))
			w.settle()
			w.wantPods("holt.local/toolbox:1 holt.local/toolbox:1 holt.local/toolbox:1 holt.local/whoami:1")
		})
	})
}

func putRecordedWorkloads(t *testing.T, c *ct.Cluster, dir string) {
	recorded := releasedata.Read[map[string]map[string]json.RawMessage](t, dir, "objects.json")
	for prefix, resources := range map[string][]schema.GroupVersionResource{
		"/api": {{Version: "v1", Resource: "namespaces"}, {Version: "v1", Resource: "nodes"}, {Version: "v1", Resource: "pods"},
			{Version: "v1", Resource: "services"}},
		"/apis": {appsv1.SchemeGroupVersion.WithResource("deployments"), appsv1.SchemeGroupVersion.WithResource("replicasets"),
			{Group: "discovery.k8s.io", Version: "v1", Resource: "endpointslices"}},
	} {
		for _, r := range resources {
			for _, text := range recorded[path.Join(prefix, r.Group, r.Version, r.Resource)] {
				object := c.Kinds.ByResource(r).New()
				testkit.Must(t, json.Unmarshal(text, object))
				c.Put(object)
			}
		}
	}
}
