package rotate

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
)

func TestAllMachinesAndFewPodsAreNamed(t *testing.T) {
	s := holtapi.RotationStatus{Waiting: 100}
	for name := range strings.FieldsSeq("node/a node/b node/c node/d pod/a pod/b pod/c pod/d secrets/a") {
		s.Waits = append(s.Waits, holtapi.RotationWait{For: name})
	}
	got := strings.NewReplacer("  waiting for ", "", ": \n", " ").Replace(describe(s))
	if want := "node/a node/b node/c node/d pod/a pod/b pod/c secrets/a   and for 92 more\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
