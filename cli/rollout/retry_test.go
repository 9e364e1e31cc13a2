package rollout

import (
	"context"
	"errors"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestALongWaitKeepsPrintingItsCurrentReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := &rollout{out: log.New(&out, "", 0)}
		began := time.Now()
		err := r.retry(t.Context(), time.Minute, func() error {
			if time.Since(began) < 15*time.Second {
				return errors.New("refused")
			}
			return errors.New("starting")
		})
		if want := "waiting: refused\nwaiting: starting\nwaiting: starting\n"; err == nil || out.String() != want {
			t.Errorf("got %v and the output %q, want %q", err, &out, want)
		}
	})
}

func TestAnInterruptedUpgradeAnnouncesNoFurtherUpload(t *testing.T) {
	c, options := newCluster()
	var out strings.Builder
	r := &rollout{Options: options, api: c, out: log.New(&out, "", 0)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	next := &member{name: "a", Status: *c.members["a"]}
	if err := r.stage(ctx, next); !errors.Is(err, context.Canceled) || out.Len() > 0 {
		t.Errorf("got %v and the output %q", err, &out)
	}
}
