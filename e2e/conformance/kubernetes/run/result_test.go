package main

import (
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/internal/testkit"
)

func TestQuickAndStorageRunsStayOutOfTheTotals(t *testing.T) {
	for flags, want := range map[string]bool{"-list wide.txt": true, "-list quick.txt": false, "-storage -list dra.txt": false} {
		t.Run(flags, func(t *testing.T) {
			t.Chdir(t.TempDir())
			o, err := parse(strings.Fields("-suite suite " + flags))
			testkit.Must(t, err)
			testkit.Must(t, o.saveResult(o.beginResult(), nil))
			_, err = os.Stat(figures.Dir)
			if saved := err == nil; saved != want {
				t.Errorf("saved is %t, want %t", saved, want)
			}
		})
	}
}
