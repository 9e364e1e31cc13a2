package main

import (
	"slices"
	"strings"
	"testing"
)

func TestCommandLine(t *testing.T) {
	o, err := parse(strings.Fields("-only write,watch -side ours triple"))
	if err != nil || len(o.plans) != 1 || len(o.plans[0].measures) != 2 || o.Rounds != 5 || o.shape != usual ||
		!slices.Equal(o.sides, []int{ours}) {
		t.Errorf("got %+v, error %v", o, err)
	}
	o, err = parse(strings.Fields("-quick hollow"))
	if err != nil || o.Rounds != 1 || o.shape != quick || len(o.plans) != 2 {
		t.Errorf("-quick: got %+v, error %v", o, err)
	}
	for _, line := range []string{"", "songs", "single triple", "-only list,rest single", "-rounds 0 single", "-side mine single"} {
		if _, err := parse(strings.Fields(line)); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}
