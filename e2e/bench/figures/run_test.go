package figures_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/bench/figures"
)

func TestOnlyWholeRunsLeaveAResult(t *testing.T) {
	for _, c := range []struct {
		args  string
		fails error
		saved int
	}{{"-quick", nil, 1}, {"-quick", errors.New("no peer"), 1}, {"-only a", nil, 0}} {
		t.Chdir(t.TempDir())
		flags := flag.NewFlagSet("bench", flag.ContinueOnError)
		flags.String("only", "", "")
		var run figures.Run
		if err := run.Parse(flags, strings.Fields(c.args)); err != nil {
			t.Fatal(err)
		}
		err := run.Measure(t.Context(), &figures.Table{Name: "dns"}, func(context.Context) error { return c.fails })
		if !errors.Is(err, c.fails) {
			t.Errorf("%s: got %v, want %v", c.args, err, c.fails)
		}
		results, err := figures.Load(figures.Dir)
		if err != nil || len(results) != c.saved || c.saved > 0 && !results[0].Quick {
			t.Errorf("%s: saved %+v, error %v; want %d quick results", c.args, results, err, c.saved)
		} else if c.fails != nil && !strings.Contains(fmt.Sprint(results[0].Table.Text()), "no peer") {
			t.Errorf("%s: the result has no row of the failure", c.args)
		}
	}
}
