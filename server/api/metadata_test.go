package api_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// The controllers of an older release stored names and labels that are too long.
func TestStoredInvalidMetadataBlocksNoWrite(t *testing.T) {
	c := newCluster(t)
	var pod corev1.Pod
	c.must("POST", pods+"?dryRun=All", podBody("p", ""), 201).decode(t, &pod)
	long := strings.Repeat("a", 261)
	pod.Name = long
	pod.GenerateName = long + "-"
	pod.Labels = map[string]string{"old": long}
	pod.Finalizers = []string{"example.com/hold"}
	k := c.cfg.Kinds.Of(&pod)
	raw, err := k.Encode(&pod)
	if err != nil {
		t.Fatal(err)
	}
	c.put(k, "default", long, raw)
	path := pods + "/" + long
	c.patch("merge-patch+json", path, `{"metadata":{"labels":{"new":"ok"}}}`, 200)
	c.patch("merge-patch+json", path+"/status", `{"status":{"message":"ok"}}`, 200)
	c.patch("merge-patch+json", path, `{"metadata":{"labels":{"new":"not ok"}}}`, 422)
	c.patch("merge-patch+json", path, `{"metadata":{"finalizers":["not ok"]}}`, 422)
	c.must("DELETE", path, "", 200)
	c.patch("merge-patch+json", path, `{"metadata":{"finalizers":null}}`, 200)
	c.must("GET", path, "", 404)
	c.must("POST", pods, podBody(long, ""), 422)
}

// The claim of an ephemeral volume is named after the pod and the volume.
func TestPodNameLeavesRoomForItsClaims(t *testing.T) {
	c := newCluster(t)
	volume := `"volumes":[{"name":"data","ephemeral":{"volumeClaimTemplate":{"spec":{"accessModes":["ReadWriteOnce"],` +
		`"resources":{"requests":{"storage":"1Gi"}}}}}}],`
	c.must("POST", pods, podBody(strings.Repeat("a", 248), volume), 201)
	c.must("POST", pods, podBody(strings.Repeat("a", 249), volume), 422)
}
