package compat_test

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/compat"
)

func TestTheErrorNamesBothWays(t *testing.T) {
	const want = "server a is older than v0.4.0: if the other machines are newer, restart it with their binary; " +
		"otherwise upgrade to v0.4.0 first, with the holt command of that release, or stop everything, replace the binaries and start again"
	if got := compat.TooOld("server a").Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The lists are those that the releases print for holt upgrade describe.
func TestFeaturesOfTheReleases(t *testing.T) {
	for release, test := range map[string]struct {
		features []string
		want     error
	}{
		"v0.2.0": {nil, compat.ErrTooOld},
		"v0.3.0": {[]string{"fencing-witnesses", "object-staging", "key-rotation", "disk-images", "pod-ranges"}, compat.ErrTooOld},
		"v0.4.0": {[]string{"fencing-witnesses", "object-staging", "key-rotation", "disk-images", "pod-ranges", "alerts", "users", "sleep"}, nil},
	} {
		if err := compat.CheckFeatures(release, test.features); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", release, err, test.want)
		}
	}
}

func TestNodesOfTheReleases(t *testing.T) {
	const (
		volumes = "holt.dev/local-volumes"
		sleep   = "holt.dev/sleep-support"
	)
	for name, test := range map[string]struct {
		annotations map[string]string
		runtime     string
		want        error
	}{
		"v0.3.0":                 {map[string]string{volumes: "/v", "holt.dev/pod-ranges-support": "v0.3.0"}, "holt://v0.3.0", compat.ErrTooOld},
		"v0.3.0, registering":    {map[string]string{volumes: "/v"}, "", compat.ErrTooOld},
		"v0.3.0, after v0.4.0":   {map[string]string{volumes: "/v", sleep: "v0.4.0"}, "holt://v0.3.0", compat.ErrTooOld},
		"v0.4.0":                 {map[string]string{volumes: "/v", sleep: "v0.4.0"}, "holt://v0.4.0", nil},
		"v0.4.0, registering":    {map[string]string{volumes: "/v", sleep: "v0.4.0"}, "", nil},
		"v0.4.0, by its sources": {map[string]string{volumes: "/v", sleep: "v0.4.0-dev"}, "holt://v0.4.0-dev", nil},
		"a virtual node":         {nil, "kwok-v0.3.0", nil},
	} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a", Annotations: test.annotations}}
		node.Status.NodeInfo.ContainerRuntimeVersion = test.runtime
		if err := compat.CheckAgent(node); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}
