package consensus

import (
	"errors"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// libraryConfig changes the timeouts of a running raft. ReloadConfig cannot change the leader's lease, so a leader would
// step down after each stall, however long its followers are willing to wait. The library does read the lease from its
// configuration for each check. So this type stores the configuration the way ReloadConfig does, through two unexported
// fields.
type libraryConfig struct {
	reload *sync.Mutex
	value  *atomic.Value // holds a raft.Config
}

func configOf(r *raft.Raft) (*libraryConfig, error) {
	c := &libraryConfig{reload: fieldOf[sync.Mutex](r, "confReloadMu"), value: fieldOf[atomic.Value](r, "conf")}
	if c.reload != nil && c.value != nil {
		if _, ok := c.value.Load().(raft.Config); ok {
			return c, nil
		}
	}
	return nil, errors.New("this version of hashicorp/raft stores its configuration differently: build with the version in go.mod")
}

// fieldOf returns nil if raft has no field of that name and type.
func fieldOf[T any](r *raft.Raft, name string) *T {
	field := reflect.ValueOf(r).Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}

func (c *libraryConfig) setTimeouts(t Timing) {
	c.reload.Lock()
	defer c.reload.Unlock()
	conf := c.value.Load().(raft.Config)
	conf.HeartbeatTimeout = t.Heartbeat
	conf.ElectionTimeout = t.Election
	if !seededbugs.On(seededbugs.LeaseStaysShort) {
		conf.LeaderLeaseTimeout = t.Lease
	}
	c.value.Store(conf)
}
