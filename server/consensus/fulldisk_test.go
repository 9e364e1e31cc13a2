//go:build linux

package consensus_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/disk"
	"github.com/holt-project/holt/server/consensus/disk/disktest"
	"github.com/holt-project/holt/server/consensus/raftlog"
)

// onSmallDisks starts a cluster whose servers keep a reserve, and returns their disks by name.
func onSmallDisks(t *testing.T, size int) (*cluster, map[string]*disktest.Disk) {
	t.Helper()
	disks := map[string]*disktest.Disk{}
	for i := range size {
		disks[fmt.Sprintf("s%d", i)] = disktest.Tmpfs(t, 32<<20)
	}
	return newCluster(t, size, func(cfg *consensus.Config) {
		steady(cfg)
		cfg.DataDir = disks[cfg.Name].Dir
		cfg.DiskReserve = consensus.DefaultDiskReserve
		cfg.Decode = func(op fsm.Op) (fsm.Value, error) { return decodeConfigMap(op.Raw) }
	}), disks
}

// awaitCreate creates ConfigMaps until the result is want, and returns that result.
func awaitCreate(c *cluster, prefix string, want error) (err error) {
	c.t.Helper()
	attempt := 0
	testkit.Await(c.t, fmt.Sprintf("a create returns %v", want), func() bool {
		attempt++
		err = c.write(create(c.t, fmt.Sprint(prefix, attempt), "1"))[0].Err
		return errors.Is(err, want)
	})
	return err
}

func deletion(t *testing.T, name string) fsm.Op {
	op := create(t, name, "")
	op.Verb = fsm.Delete
	op.Raw = nil
	return op
}

func TestTheOnlyServerStartsAndDeletesOnAFullDisk(t *testing.T) {
	t.Parallel()
	c, disks := onSmallDisks(t, 1)
	only := c.servers[0]
	const restarts = 6
	for i := range restarts {
		c.write(create(t, fmt.Sprint("old", i), "1"))
	}
	for i := range restarts {
		c.stop(only)
		disks[only.name].Fill()
		c.start(only)
		testkit.Must(t, c.leader().Linearize(c.ctx()))
		results := c.write(create(t, "new", "1"), deletion(t, fmt.Sprint("old", i)))
		if !errors.Is(results[0].Err, consensus.ErrDiskFull) || results[1].Err != nil {
			t.Fatalf("start %d: the create returned %v, and the deletion %v", i, results[0].Err, results[1].Err)
		}
	}

	results, err := raftlog.Log{Raft: only.Server}.Propose(c.ctx(), []fsm.Op{create(t, "new", "1")})
	testkit.Must(t, err)
	var status *apierrors.StatusError
	if !errors.As(results[0].Err, &status) || status.Status().Code != http.StatusInsufficientStorage {
		t.Errorf("the API gets %#v, want status 507", results[0].Err)
	}
	if reason := problem.Of(results[0].Err); reason != problem.ServerDiskFull {
		t.Errorf("the controllers get the reason %q", reason)
	}
	if _, err := only.ProposeCommand(c.ctx(), fsm.Stage{ID: "r", Data: []byte("x")}); !errors.Is(err, consensus.ErrDiskFull) {
		t.Errorf("a restore returned %v, want ErrDiskFull", err)
	}

	disks[only.name].Empty()
	testkit.Must(t, awaitCreate(c, "after", nil))
}

func TestWritesContinueWhileAMajorityHasDiskSpace(t *testing.T) {
	t.Parallel()
	c, disks := onSmallDisks(t, 3)
	first := c.leader()
	disks[first.name].Fill()
	testkit.Await(t, "the leader notices its full disk", func() bool { return first.Status().Disk.Pressure == disk.Full })
	testkit.Must(t, c.write(create(t, "during", "1"))[0].Err)
	testkit.Await(t, "another server leads", func() bool { return c.leader() != first })
	testkit.Must(t, c.write(create(t, "handed-over", "1"))[0].Err)
	c.sameDigest()

	// The leader has room, but it would lose its majority if both followers used up their reserves.
	leader := c.leader()
	for _, follower := range c.followers() {
		disks[follower.name].Fill()
	}
	err := awaitCreate(c, "full", consensus.ErrDiskFull)
	if !strings.Contains(err.Error(), first.name) || strings.Contains(err.Error(), leader.name) {
		t.Errorf("got %q, want the names of the followers", err)
	}
	if leader.DiskPressure() != disk.Full || first.DiskPressure() != disk.Full {
		t.Errorf("the leader reports the pressure %d and a follower %d, want Full", leader.DiskPressure(), first.DiskPressure())
	}
	testkit.Must(t, c.write(deletion(t, "during"))[0].Err)
	c.sameDigest()

	disks[first.name].Empty()
	testkit.Must(t, awaitCreate(c, "after", nil))
}
