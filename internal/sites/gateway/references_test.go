package gateway

import (
	"strings"
	"testing"

	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

func TestJoinedCAsAreBounded(t *testing.T) {
	_, w := parse(t)
	w.ca += strings.Repeat("\n", maxJoinedCAs/3)
	refs := newReferences(w, nil)
	list := []v1.ObjectReference{{Kind: "ConfigMap", Name: "a"}, {Kind: "ConfigMap", Name: "b"}, {Kind: "ConfigMap", Name: "c"}}
	for n, want := range map[int]int{1: 1, 2: 2, 3: 2} {
		text, p := refs.authorities(referrer{"Gateway", "a"}, list[:n], "")
		if got := strings.Count(text, "BEGIN CERTIFICATE"); got != want || (p != nil) != (n > want) {
			t.Errorf("%d ConfigMaps give %d certificates, and the problem %v", n, got, p)
		}
	}
}
