package simulate

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/consensus"
)

// loseQuorum ends the leader and one follower, and returns the process of the third server.
func (c steered) loseQuorum() (survivor *process) {
	leader, _ := c.awaitLeader()
	for _, s := range c.servers {
		if survivor == nil && s != leader.server {
			survivor = s.up()
		} else {
			s.end(s.current(), false)
		}
	}
	return survivor
}

// read returns the error of a client's read, and how long it took.
func (c steered) read(p *process) (time.Duration, error) {
	began := time.Now()
	err := p.member.LinearizeForClient(c.t.Context())
	return time.Since(began), err
}

func TestRequestsFailQuicklyDuringAnOutage(t *testing.T) {
	steer(t, func(c steered) {
		survivor := c.loseQuorum()
		if took, err := c.read(survivor); took < 5*time.Second || !errors.Is(err, consensus.ErrNoQuorum) {
			c.t.Errorf("the first read failed after %s with %v; it should wait for an election", took, err)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		took, err := c.read(survivor)
		if _, isOutage := errors.AsType[*consensus.OutageError](err); !isOutage || took > 3*time.Second {
			c.t.Errorf("a later read failed after %s with %v, want the outage within 3 s", took, err)
		}

		for _, s := range c.servers {
			if s != survivor.server {
				s.start()
			}
		}
		c.awaitLeader()
		if _, err := c.read(survivor); err != nil || survivor.member.Outage() != nil {
			c.t.Errorf("after the outage, a read gets %v and Outage returns %v", err, survivor.member.Outage())
		}
	})
}

func TestRequestsWaitLongerWhenTheTimeoutsHaveGrown(t *testing.T) {
	steer(t, func(c steered) {
		c.stallLeader(12)
		c.wantGrown("after the stalls")
		survivor := c.loseQuorum()
		began := time.Now()
		time.Sleep(12 * time.Second) // less than eight grown timeouts
		if err := survivor.member.LeaderOverdue(began); err != nil {
			c.t.Errorf("with a timeout of %s, a write gives up: %v", survivor.member.HeartbeatTimeout(), err)
		}
		time.Sleep(time.Minute)
		if survivor.member.LeaderOverdue(began) == nil {
			c.t.Error("a write still waits after a minute")
		}
	})
}
