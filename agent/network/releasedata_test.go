package network

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestAddressesOfEachRelease(t *testing.T) {
	releasedata.Each(t, func(t *testing.T, dir string) {
		l, err := openLeases(filepath.Join(dir, "agent", "network"), netip.MustParsePrefix("10.42.0.0/24"), true)
		if err != nil {
			t.Fatal(err)
		}
		want := map[string]string{}
		got := map[string]string{}
		for _, pod := range releasedata.Read[[]corev1.Pod](t, dir, "pods.json") {
			if pod.Status.Phase == corev1.PodRunning {
				want[string(pod.UID)] = pod.Status.PodIP
			}
		}
		for uid, a := range l.state.Pods {
			got[uid] = a.String()
		}
		if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
			t.Errorf("the addresses of %d pods (-release +this build):\n%s", len(want), diff)
		}
		// The release has given out three addresses, and has taken one back.
		if a, err := l.take("next"); err != nil || a.String() != "10.42.0.4" {
			t.Errorf("the next address is %v, %v", a, err)
		}
	})
}
