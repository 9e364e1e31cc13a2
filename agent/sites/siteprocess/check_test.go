package siteprocess

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAChildAnswersOnlyTheCheckThatItGot(t *testing.T) {
	pod := netip.MustParseAddr("10.0.0.1")
	check := nodestats.Check{Namespace: "shop", Pods: []netip.Addr{pod}, SkippedServices: []string{"admin"}}
	valid := nodestats.CheckResult{Target: nodestats.Target{Kind: "Ingress", Namespace: "shop"}, Service: "web", Pod: pod, Outcome: "500"}
	read := func(results ...*nodestats.CheckResult) ([]nodestats.CheckResult, error) {
		var sent bytes.Buffer
		for _, result := range results {
			testkit.Must(t, cbor.NewEncoder(&sent).Encode(result))
		}
		return readResults(&sent, check)
	}
	if all, err := read(&valid, nil); !slices.Equal(all, []nodestats.CheckResult{valid}) {
		t.Errorf("a valid result became %v, with the error %v", all, err)
	}
	if _, err := read(&valid); err == nil {
		t.Error("an incomplete list was accepted")
	}
	if _, err := read(append(slices.Repeat([]*nodestats.CheckResult{&valid}, maxResults+1), nil)...); err == nil {
		t.Error("too many results were accepted")
	}
	for name, spoil := range map[string]func(*nodestats.CheckResult){
		"another namespace":  func(r *nodestats.CheckResult) { r.Namespace = "bank" },
		"another pod":        func(r *nodestats.CheckResult) { r.Pod = pod.Next() },
		"a skipped Service":  func(r *nodestats.CheckResult) { r.Service = "admin" },
		"an unknown outcome": func(r *nodestats.CheckResult) { r.Outcome = "teleported" },
	} {
		result := valid
		spoil(&result)
		if _, err := read(&result, nil); err == nil {
			t.Errorf("a result with %s was accepted", name)
		}
	}
}
