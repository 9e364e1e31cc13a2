package limits_test

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/testkit"
)

// takeAll returns how much of a pool of 1,000 the tenant gets, one at a time.
func takeAll(tenant limits.Tenant, free int64) (used int64) {
	for used < free {
		pool := limits.Pool{Size: 1000, Free: free - used, Used: func() int64 { return used }}
		if limits.NodePortShare.Check(tenant, pool, 1) != nil {
			break
		}
		used++
	}
	return used
}

func TestEachNamespaceLeavesSomethingForTheNext(t *testing.T) {
	free := int64(1000)
	for i, want := range []int64{900, 50, 25, 12, 6} {
		got := takeAll(limits.Tenant{Namespace: "shop"}, free)
		if got != want {
			t.Fatalf("namespace %d gets %d of %d, want %d", i+1, got, free, want)
		}
		free -= got
	}
}

func TestANamespaceThatIsAloneGetsEverything(t *testing.T) {
	if got := takeAll(limits.Tenant{Alone: true}, 1000); got != 1000 {
		t.Errorf("it gets %d", got)
	}
}

func TestAnAnnotationReplacesTheShare(t *testing.T) {
	const key = limits.Prefix + "node-port-share"
	for value, want := range map[string]int64{"0": 0, "20": 20, "990": 990, "invalid": 900} {
		if got := takeAll(limits.Tenant{Annotations: map[string]string{key: value}}, 1000); got != want {
			t.Errorf("with %q the namespace gets %d, want %d", value, got, want)
		}
	}
	for _, s := range limits.Shares {
		testkit.Must(t, limits.CheckAnnotation(limits.Prefix+s.Name, "1Gi"))
	}
}

func TestTheErrorShowsTheShareAndTheNextStep(t *testing.T) {
	pool := limits.Pool{Size: 20 << 30, Free: 3 << 30, Used: func() int64 { return 17 << 30 }}
	err := limits.ImageShare.Check(limits.Tenant{Namespace: "shop"}, pool, 2<<30)
	for _, want := range []string{"uses 17Gi of 18Gi, and needs 2Gi more", "namespace shop limits.holt.dev/image-share=SIZE"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTheErrorOfANamespaceThatIsAboveItsShare(t *testing.T) {
	tenant := limits.Tenant{Namespace: "shop", Annotations: map[string]string{limits.Prefix + "node-port-share": "3"}}
	pool := limits.Pool{Size: 1000, Free: 996, Used: func() int64 { return 4 }}
	err := limits.NodePortShare.Check(tenant, pool, 1)
	const want = "its share is 3, and it already uses 4"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
