package siteprocess

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheActivityOfAChildIsChecked(t *testing.T) {
	for name, c := range map[string]struct {
		sent    []*appsleep.Activity
		isValid bool
	}{
		"complete":   {[]*appsleep.Activity{nil, {Open: 1, Idle: math.MaxInt64, Mark: appsleep.MarkAsleep(math.MaxUint64)}}, true},
		"incomplete": {[]*appsleep.Activity{nil}, false},
		"negative":   {[]*appsleep.Activity{nil, {Open: -1}}, false},
		"overflows":  {[]*appsleep.Activity{nil, {Open: math.MaxInt64}}, false},
		"too long":   {[]*appsleep.Activity{nil, {Mark: appsleep.Mark(strings.Repeat("x", 2*maxActivitySize))}}, false},
	} {
		var answer bytes.Buffer
		for _, activity := range c.sent {
			testkit.Must(t, cbor.NewEncoder(&answer).Encode(activity))
		}
		got, err := readActivity(&answer, 2)
		if (err == nil) != c.isValid || c.isValid && (got[0] != nil || *got[1] != *c.sent[1]) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
