package replicated

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func (m *machine) checkHandler() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.handlerFailure
}

func TestARunningCopyReportsThatItsHandlerCannotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		c.heal()
		for _, want := range []string{"SELinux is enforcing", ""} {
			var failure error
			if want != "" {
				failure = errors.New(want)
			}
			c.locked(func() { c.machines[a].handlerFailure = failure })
			c.pass(maxRetryDelay + time.Second)
			c.locked(func() {
				if own := c.record.Spec.On("a"); own.Problem != want || own.Failed || !c.d[a].Primary {
					t.Errorf("the copy is %+v, and primary: %t", own, c.d[a].Primary)
				}
			})
		}
	})
}
