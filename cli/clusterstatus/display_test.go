package clusterstatus

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func TestWatchOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var out, errs strings.Builder
		calls := 0
		testkit.Must(t, Display{Out: &out, Err: &errs, JSON: true, Watch: true, Terminal: true}.Run(ctx, func(context.Context) (*holtapi.Overview, error) {
			calls++
			if calls == 2 {
				return nil, errors.New("down")
			}
			return &holtapi.Overview{}, nil
		}))
		if lines := strings.Fields(out.String()); len(lines) != 2 || !json.Valid([]byte(lines[1])) || errs.String() != "holt: down\n" {
			t.Errorf("got %q and %q", out.String(), errs.String())
		}
	})
}
