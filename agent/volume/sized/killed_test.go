package sized_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// killedEnv has a killed as JSON. It makes the test's program an agent that dies at a failpoint.
const killedEnv = "HOLT_TEST_AGENT"

type killed struct {
	Stage, Dir, MountDir string
	Old                  copies.Spec
}

// stage is a part of a volume's life. The volume "old" has the text "kept", and the pod "a" uses it if inUse.
type stage struct {
	points []failpoint.Point
	inUse  bool
	// ask is the leader's part, and may be nil. Both the killed agent and the next agent then run work.
	ask, work func(*node)
	// volume must hold text afterwards. It is empty if the stage leaves no volume.
	volume, text string
}

var stages = map[string]stage{
	"make": {points: failpoint.DiskImageMaking, volume: "new",
		ask:  func(n *node) { n.Create("new", copies.Spec{Request: 16 * mib, FSType: "ext4"}) },
		work: func(n *node) { n.awaitCapacity("new", 16*mib) }},
	"copy": {points: failpoint.DiskImageCopying, inUse: true, volume: "new", text: "kept",
		ask: func(n *node) {
			n.Create("new", copies.Spec{Request: 16 * mib, FSType: "ext4", Source: "old", MayPause: true})
		},
		work: func(n *node) { n.awaitCapacity("new", 16*mib) }},
	"mount": {points: failpoint.DiskImageMounting, volume: "old", text: "kept",
		work: func(n *node) { n.use("a", "old") }},
	"grow": {points: failpoint.DiskImageGrowing, volume: "old", text: "kept",
		ask:  func(n *node) { n.resize("old", 32*mib) },
		work: func(n *node) { n.awaitCapacity("old", 32*mib) }},
	"unmount": {points: failpoint.DiskImageUnmounting, inUse: true, volume: "old", text: "kept",
		work: func(n *node) { n.release("a", "old") }},
	"remove": {points: failpoint.DiskImageRemoving,
		ask:  func(n *node) { n.delete("old") },
		work: func(n *node) { n.awaitRemoved("old") }},
}

// The next agent either finishes the stage, or finds that the pod and the volumes were deleted meanwhile.
func TestAnAgentThatIsKilled(t *testing.T) {
	testkit.RequireFailpoints(t)
	if text := os.Getenv(killedEnv); text != "" {
		agentToKill(t, text)
		return
	}
	for name, s := range stages {
		for _, point := range s.points {
			t.Run(name+" goes on after "+string(point), func(t *testing.T) {
				n := killAgentAt(t, name, point)
				n.Start(true)
				s.work(n)
				if s.volume != "" {
					n.wantWhole(s.volume, s.text)
				}
				n.deleteAll(s)
				n.awaitEmpty()
			})
			t.Run(name+" is given up after "+string(point), func(t *testing.T) {
				n := killAgentAt(t, name, point)
				n.deleteAll(s)
				n.Start(true)
				n.awaitEmpty()
			})
		}
	}
}

func killAgentAt(t *testing.T, name string, point failpoint.Point) *node {
	n := newNode(t, "ext4", 96*mib)
	s := stages[name]
	n.makeSmall("old", "ext4")
	file := n.use("a", "old")
	n.write(file, "kept", 0)
	if !s.inUse {
		n.release("a", "old")
	}
	n.Stop()
	text, err := json.Marshal(killed{name, n.Config.Dir, n.Config.MountDir, *n.Spec("old")})
	testkit.Must(t, err)
	agent := exec.Command("/proc/self/exe", "-test.run=^TestAnAgentThatIsKilled$")
	agent.Env = append(os.Environ(), killedEnv+"="+string(text), "HOLT_FAILPOINT="+string(point), "TMPDIR="+t.TempDir())
	if said, err := agent.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
		t.Fatalf("the agent was not killed: %v\n%s", err, said)
	}
	if name == "copy" { // the pod writes on without an agent
		n.write(file, "kept", os.O_SYNC)
	}
	if s.ask != nil {
		s.ask(n)
	}
	return n
}

func agentToKill(t *testing.T, text string) {
	var k killed
	testkit.Must(t, json.Unmarshal([]byte(text), &k))
	n := &node{T: t, Node: sizedtest.New(t, "")}
	s := stages[k.Stage]
	n.Config.Dir = k.Dir
	n.Config.MountDir = k.MountDir
	n.Create("old", k.Old)
	if s.ask != nil {
		s.ask(n)
	}
	n.Start(true)
	s.work(n)
}

// wantWhole checks a volume's text, its size, its reservation and its file system.
func (n *node) wantWhole(name, text string) {
	file := n.use("b", name)
	n.wantText(file, text)
	size := n.sizeAt(filepath.Dir(file))
	want := n.Spec(name).Request
	if size < want-6*mib {
		n.Errorf("the file system has %d of %d bytes", size, want)
	}
	n.wantReserved(name)
	n.release("a", name)
	n.release("b", name)
	if said, err := exec.Command("e2fsck", "-fn", n.ImagePath(name)).CombinedOutput(); err != nil {
		n.Errorf("e2fsck: %v\n%s", err, said)
	}
}

func (n *node) deleteAll(s stage) {
	n.delete("old")
	if s.volume == "new" {
		n.delete("new")
	}
}

// awaitEmpty ends the pods that the agent knows, and waits until no file, mount or loop device is left.
func (n *node) awaitEmpty() {
	for _, pod := range n.Pods() {
		n.release(pod, n.Uses(pod)[0])
	}
	n.awaitRemoved("old")
	n.await("no volume is left", func() bool {
		files, _ := os.ReadDir(n.Config.Dir)
		mounted, _ := os.ReadDir(n.Config.MountDir)
		return len(files)+len(mounted) == 0
	})
	if devices, err := exec.Command("losetup", "--list", "--output=BACK-FILE").Output(); err != nil || bytes.Contains(devices, []byte(n.Config.Dir)) {
		n.Errorf("the loop devices: %v\n%s", err, devices)
	}
}
