package overview

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestPodRangesThatFillUp(t *testing.T) {
	c := cluster(t, `nodes n2 spec: {podCIDR: 10.42.0.0/23}, status: {`+isReady+`}`, `nodes n3 spec: {podCIDR: 10.42.2.0/24}, status: {`+isReady+`}`)
	report := func() Input {
		in := input(c)
		in.Diagnoses.PodRanges = dualstack.ValidPrefixes("10.42.0.0/22", "fd00::/8")
		return in
	}
	wantProblems(t, report(), "error node/n1: has no pod subnet")
	n1 := controllertest.Get[*corev1.Node](c, "n1").DeepCopy()
	n1.Spec.PodCIDR = "10.42.3.0/24"
	c.Put(n1)
	wantProblems(t, report(), "warning cluster: nodes use 4 of the 4 IPv4 pod subnets: add a range")
	add := func(ranges string) {
		c.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: podranges.ConfigMap},
			Data: map[string]string{podranges.Key: ranges}})
	}
	add("10.44.0.0/24")
	wantProblems(t, report(), "warning cluster: nodes use 4 of the 5 IPv4 pod subnets")
	add("10.44.0.0/23")
	wantProblems(t, report())
}
