package client_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

func (p *pod) state() protocol.State {
	p.t.Helper()
	state, err := p.State(timeout(p.t))
	if err != nil {
		p.t.Fatal(err)
	}
	return state
}

// freeze gives a group below the pod's no CPU time at all. Cleanup thaws it.
func (p *pod) freeze(id string) {
	p.t.Helper()
	group := filepath.Join(p.launch.Pod.CgroupParent, id)
	if os.WriteFile("/sys/fs/cgroup/freezer"+group+"/freezer.state", []byte("FROZEN"), 0) == nil {
		return
	}
	if err := os.WriteFile("/sys/fs/cgroup"+group+"/cgroup.freeze", []byte("1"), 0); err != nil {
		p.t.Fatal(err)
	}
}

func TestTheShimOfAStarvedPodTakesRenewals(t *testing.T) {
	t.Parallel()
	p := newPod(t, func(pod *protocol.Pod) { pod.SharePID = true })
	p.run(p.container("web", "sleep"))
	state := p.state()
	if got := p.processesIn(p.launch.Pod.ShimCgroup); !slices.Equal(got, []int{state.ShimPID}) {
		t.Errorf("the shim's cgroup has %v; the pause belongs to the pod", got)
	}
	p.freeze("")
	if err := client.Renew(timeout(t), p.launch.Dir, in(t, time.Hour)); err != nil {
		t.Fatal(err)
	}
}

// The exec's start hangs in the frozen container, as it does for seconds in a throttled container.
func TestASlowExecHoldsUpNeitherOtherExecsNorTheDeadline(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("slow", "sleep"))
	other := p.container("other", "other-user") // the death of the shim does not kill it
	p.run(other)
	p.waitLine(other, "stdout F ready")
	state := p.state()
	echo, err := p.Exec(timeout(t), "other", protocol.Exec{Args: []string{"/inside", "echo"}, Stdin: true})
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	p.freeze("slow")
	ctx, cancel := context.WithCancel(timeout(t))
	ended := make(chan struct{})
	defer func() {
		cancel()
		<-ended
	}()
	go func() {
		defer close(ended)
		if e, err := p.Exec(ctx, "slow", protocol.Exec{Args: []string{"/inside", "sleep"}}); err == nil {
			e.Close()
		}
	}()
	await(t, "the start to hang", func() bool { return len(p.processesIn(p.launch.Pod.CgroupParent+"/slow")) > 1 })
	if _, err := echo.Write([]byte("hello\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := echo.Output(io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := client.Renew(timeout(t), p.launch.Dir, in(t, 3*time.Second)); err != nil {
		t.Fatal(err)
	}
	await(t, "the end of the container", func() bool { return !alive(state.Containers[1].PID) })
}

func TestAShimOfAnOlderReleaseIsMovedOutOfItsPod(t *testing.T) {
	t.Parallel()
	var outside string
	p := newPod(t, func(pod *protocol.Pod) {
		outside = pod.ShimCgroup
		pod.ShimCgroup = ""
	})
	p.launch.Pod.ShimCgroup = outside
	p.run(p.container("web", "sleep"))
	state := p.state()
	if err := errors.Join(p.MoveOut(outside), p.MoveOut(outside)); err != nil {
		t.Fatal(err)
	}
	got := p.processes()
	want := []int{state.ShimPID, state.Containers[0].PID}
	if !slices.Equal(got, want) {
		t.Errorf("the processes of shim and pod are %v, want %v", got, want)
	}
	if quota := p.cgroupFile(".."+outside, "cpu", "cpu.cfs_quota_us", "cpu.max"); !strings.HasPrefix(quota, "50000") {
		t.Errorf("the shim's quota is %s", quota)
	}
	if err := errors.Join(unix.Kill(state.ShimPID, unix.SIGSTOP), client.Cleanup(timeout(t), p.launch.Dir)); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft(state.ShimPID, state.Containers[0].PID)
}

func TestAShimExitsWhenItsContainersAndItsLockFileAreGone(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("web", "sleep"))
	state := p.state()
	group, err := cgroup.Open(p.launch.Pod.CgroupParent)
	if err == nil {
		err = errors.Join(group.Kill(timeout(t)), os.Remove(filepath.Join(p.launch.Dir, protocol.LockName)))
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the shim's end", func() bool { return !alive(state.ShimPID) })
}

func TestCleanupKillsAShimThatIsNotInItsCgroup(t *testing.T) {
	t.Parallel()
	p := preparePod(t)
	p.launch.Pod.ShimCgroup += "\n" // the kernel refuses this name
	p.start()
	shim := p.state().ShimPID
	if err := p.Create(timeout(t), p.container("web", "sleep")); err == nil || !strings.Contains(err.Error(), "move the shim into its cgroup") {
		t.Errorf("a container of a shim outside of its cgroup: %v", err)
	}
	if err := client.Cleanup(timeout(t), p.launch.Dir); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft(shim)
}
