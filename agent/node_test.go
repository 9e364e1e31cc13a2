package agent

import "testing"

// Without these annotations, a leader of v0.4.0 wakes sleeping apps, assigns no subnets of added ranges, and leaves the pods of a
// lost node in place.
func TestTheAgentWritesWhatTheLastReleaseReads(t *testing.T) {
	got := supportAnnotations("v9")
	for key, want := range map[string]string{"holt.dev/sleep-support": "v9", "holt.dev/pod-ranges-support": "v9", "holt.dev/fences-pods": "2"} {
		if got[key] != want {
			t.Errorf("%s is %q, want %q", key, got[key], want)
		}
	}
}
