package sites

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestABystanderServesBesideANamespaceAtItsLimits(t *testing.T) {
	testkit.WithoutRace(t)
	f := newFixture(t)
	bystander := ingresstest.New("other/i", "Prefix bystander/ a")
	f.apply(bystander)
	cas := ingresstest.Certificate(t, "cas", "ca")
	cas.Data["ca.crt"] = []byte(strings.Repeat(string(cas.Data["ca.crt"]), 400))
	objects := []metav1.Object{bystander, cas}
	sums := map[*limits.Limit]int64{}
	// fill adds Ingresses of ten paths for as long as admission would.
	fill := func(path string, annotations ...string) (lastHost string) {
		for {
			host := fmt.Sprint("h", len(objects))
			lines := annotations
			for i := range 10 {
				lines = append(lines, fmt.Sprintf("ImplementationSpecific %s/%d%s a", host, i, path))
			}
			in := ingresstest.New(host, lines...)
			for _, l := range limits.Counting(ingress.Resource) {
				if sums[l]+l.Count(in) > l.Default {
					return lastHost
				}
			}
			for _, l := range limits.Counting(ingress.Resource) {
				sums[l] += l.Count(in)
			}
			objects = append(objects, in)
			lastHost = host
		}
	}
	patterns := fill("[a-z]{0,400}$", "use-regex: true")
	fill("", "backend-protocol: HTTPS", "proxy-ssl-secret: cas", "holt.dev/response-headers: "+strings.Repeat("a: b\n", 25))

	before := liveHeap()
	loading, loaded := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for loading.Err() == nil && !t.Failed() {
			f.expect("bystander/ -> 200 other/a")
		}
	})
	f.apply(objects...)
	f.expect(patterns + "/9abc -> 200 a")
	loaded()
	wg.Wait()
	grown := (liveHeap() - before) >> 20
	t.Logf("%d Ingresses take %d MiB", len(objects), grown)
	if grown > 250 {
		t.Error("that is too much")
	}
}
