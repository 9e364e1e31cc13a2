package upgrade

import (
	"strings"
	"testing"
)

func TestLackOfSpace(t *testing.T) {
	if err := checkSpace(t.TempDir(), 1<<62); err == nil || !strings.Contains(err.Error(), "free up some disk space") {
		t.Errorf("got %v", err)
	}
}
