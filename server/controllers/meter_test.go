package controllers_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// tally is a Meter. The loop has stopped planning when it is read.
type tally struct {
	due, planned, failed int
	waits                []time.Duration
}

func (m *tally) Due(keys int) { m.due += keys }

func (m *tally) Waited(d time.Duration) { m.waits = append(m.waits, d) }

func (m *tally) Planned(keys, failed int, _ time.Duration) {
	m.planned += keys
	m.failed += failed
}

func TestLoopsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Create(config("a"))
		c.Create(config("b"))
		r := &recorder{}
		m := &tally{}
		r.plan = func(fsm.View, fsm.Key, time.Time) controllers.Plan {
			time.Sleep(time.Millisecond)
			return controllers.Plan{Changes: []controllers.Change{{Verb: controllers.Update, Object: config("a"), Resource: configs}}}
		}
		ctl := r.controller()
		ctl.Meter = m
		failing := true
		run(t, c, ctl, writerFunc(func(changes []controllers.Change) []error {
			errs := make([]error, len(changes))
			if failing {
				errs[0] = errors.New("refused")
			}
			failing = false
			return errs
		}))
		time.Sleep(time.Minute)
		synctest.Wait()
		// The second key waits for the plan of the first.
		if !slices.Equal(m.waits, []time.Duration{0, time.Millisecond, 0}) || m.due != 3 || m.planned != 3 || m.failed != 1 {
			t.Errorf("%+v", m)
		}
	})
}
