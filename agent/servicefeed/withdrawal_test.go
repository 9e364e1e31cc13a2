package servicefeed_test

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/servicefeed"
)

func TestAStoppingPodWaitsForItsServices(t *testing.T) {
	const updateAfter = 9 * time.Millisecond
	for name, c := range map[string]struct {
		address       string
		isTerminating bool
		isUnready     bool
		want          time.Duration
	}{
		"not an endpoint":    {address: "10.1.0.2"},
		"terminating":        {address: "10.1.0.1", isTerminating: true, want: 110 * time.Millisecond},
		"unready":            {address: "10.1.0.1", isUnready: true, want: 110 * time.Millisecond},
		"the leader is late": {address: "10.1.0.1", want: 500 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			feed := servicefeed.New()
			before := &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.1.0.1"}}},
				ObjectMeta: metav1.ObjectMeta{Name: "web-1", Labels: map[string]string{discoveryv1.LabelServiceName: "web"}}}
			feed.SetSlice(nil, before)
			after := before.DeepCopy()
			after.Endpoints[0].Conditions.Serving = new(!c.isUnready)
			after.Endpoints[0].Conditions.Terminating = &c.isTerminating
			time.AfterFunc(updateAfter, func() { feed.SetSlice(before, after) })

			began := time.Now()
			feed.AwaitWithdrawal(t.Context(), &corev1.Pod{Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: c.address}}}})
			if waited := time.Since(began); waited != c.want {
				t.Errorf("%s: waited %s, want %s", name, waited, c.want)
			}
		})
	}
}
