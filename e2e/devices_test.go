package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// deviceNode is a cluster of one node that runs a plug-in.
type deviceNode struct {
	*testing.T
	c    *harness.Cluster
	name string
}

// newDeviceNode makes the image holt.local/devices:1 of e2e/programs/devices and these files.
func newDeviceNode(t *testing.T, files ociarchive.Layer) deviceNode {
	with := programs
	files["/devices"] = ociarchive.File{Source: filepath.Join(filepath.Dir(programs.Images), "devices"), Mode: 0o755}
	with.Images = t.TempDir()
	f, err := os.Create(filepath.Join(with.Images, "devices.tar"))
	testkit.Must(t, err)
	err = ociarchive.Write(f, ociarchive.Spec{Name: "holt.local/devices:1", Layers: []ociarchive.Layer{files}, Uncompressed: true})
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatalf("%v; build the program with: make devices", err)
	}
	c := ownClusterOf(t, with, harness.Size{Servers: 1, Agents: 1})
	return deviceNode{t, c, c.Agents()[0].Name}
}

func (n deviceNode) apply(file string, values map[string]string) {
	n.Helper()
	applyTemplate(n.T, n.c, "devices/"+file, func(name string) string {
		if value, ok := values[name]; ok {
			return value
		}
		return "$" + name // for the container's shell
	})
}

// await waits until kubectl prints the text.
func (n deviceNode) await(want string, args ...string) {
	n.Helper()
	testkit.Must(n, harness.AwaitCommand(within(n.T, bound), fmt.Sprintf("kubectl %s to print %q", args, want), func(ctx context.Context) error {
		out, err := n.c.Kubectl(ctx, args...)
		if err == nil && strings.TrimSpace(out) != want {
			err = fmt.Errorf("it prints %q", out)
		}
		return err
	}))
}

// awaitFigures waits for ALLOCATABLE/CAPACITY of a resource below example.com.
func (n deviceNode) awaitFigures(resource, want string) {
	n.Helper()
	n.await(want, "get", "node", n.name, "-o", fmt.Sprintf(`jsonpath={.status.allocatable.example\.com/%s}/{.status.capacity.example\.com/%[1]s}`, resource))
}

func (n deviceNode) awaitPod(name, path, want string) {
	n.Helper()
	n.await(want, "get", "pod", name, "-o", "jsonpath="+path)
}

// restartAgent ends the agent in one of the ways of a local cluster, and starts it again.
func (n deviceNode) restartAgent(end func(context.Context, string) error) {
	n.Helper()
	testkit.Must(n, end(within(n.T, bound), n.name))
	testkit.Must(n, n.c.Local.Start(within(n.T, bound), n.name))
}

const (
	healthPath   = "{.status.containerStatuses[0].allocatedResourcesStatus[*].resources[*]['health', 'message']}"
	restartsPath = "{.status.containerStatuses[0].restartCount}"
)

// TestDevices runs a device plug-in and a DRA driver that are built on Kubernetes' own messages.
func TestDevices(t *testing.T) {
	sideBySide(t, short)
	n := newDeviceNode(t, ociarchive.Layer{})
	n.apply("plugin.yaml", map[string]string{"COMMAND": "/devices, serve"})
	n.apply("user.yaml", map[string]string{"NODE": n.name})
	n.awaitFigures("gadget", "2/2")
	n.await("ids=b cdi=yes annotated=yes claim=default/mine started=b hooked=yes\n"+
		"read: <nil>; write: operation not permitted; open /driver/started: read-only file system", "logs", "user")
	n.awaitPod("user", healthPath, "Healthy Healthy")

	n.restartAgent(n.c.Local.KillProcess)
	n.await(`allocatable example.com/gadget [a] numa 1
allocatable example.com/gadget [b] numa 1
user main example.com/gadget [b]
user main default mine gadgets.example.com pool one share gadgets.example.com/claim=mine`, "exec", "daemonset/plugin", "--", "/devices", "resources")
	kubectl(t, n.c, "exec", "daemonset/plugin", "--", "/devices", "sicken")
	n.awaitFigures("gadget", "0/2")
	n.awaitPod("user", restartsPath+" "+healthPath, "0 Unhealthy Unhealthy too hot")
	kubectl(t, n.c, "delete", "pod", "user")
	if log := kubectl(t, n.c, "logs", "daemonset/plugin"); strings.Count(log, "unprepared mine") != 1 {
		t.Errorf("the driver's log:\n%s", log)
	}
}

// TestSampleDevicePlugin plays the scenarios of Kubernetes' node tests with its sample plug-in. Those tests themselves need a
// kubelet under systemd. make e2e-devices builds the plug-in and runs this test.
func TestSampleDevicePlugin(t *testing.T) {
	testkit.Gate(t, "e2e-devices")
	sample := os.Getenv("HOLT_SAMPLE_DEVICE_PLUGIN")
	sideBySide(t, long)
	t.Cleanup(func() {
		_ = os.Remove("/tmp/Dev-1")
		_ = os.Remove("/tmp/Dev-2")
	}) // the sources of the plug-in's mounts
	n := sampleNode{newDeviceNode(t, ociarchive.Layer{"/sample": {Source: sample, Mode: 0o755}, "/busybox": {Source: "/bin/busybox", Mode: 0o755}})}
	n.install()
	n.run("first", "Always", "0")
	n.wantDevice("first", "main", "1")
	n.restartContainer("first", "1")

	t.Log("the agent restarts, and the plug-in registers again")
	n.restartAgent(n.c.Local.Stop)
	n.run("second", "Always", "0")
	n.wantDevice("second", "main", "2")
	n.awaitPod("first", restartsPath+" "+healthPath, "1 Healthy")
	n.restartContainer("second", "2")

	t.Log("the plug-in is updated, uninstalled, and installed again")
	kubectl(t, n.c, "rollout", "restart", "daemonset/plugin")
	kubectl(t, n.c, "rollout", "status", "daemonset/plugin")
	n.awaitPod("first", restartsPath+" "+healthPath, "1 Healthy")
	n.uninstall()
	n.restartAgent(n.c.Local.KillProcess)
	n.awaitPod("first", restartsPath+" "+healthPath, "1 Unknown")
	n.install()
	n.awaitPod("first", restartsPath+" "+healthPath, "1 Healthy")
	n.restartContainer("first", "1")

	t.Log("after a power cut a pod waits for the plug-in, and keeps its device")
	kubectl(t, n.c, "delete", "pod", "first")
	n.uninstall()
	n.restartAgent(n.c.Local.Kill)
	n.await("Warning", "get", "events", "--field-selector", "reason=FailedAllocateDevices,involvedObject.name=second", "-o", "jsonpath={.items[0].type}")
	n.install()
	n.awaitPod("second", restartsPath+" {.status.containerStatuses[0].ready}", "2 true")
	n.wantDevice("second", "main", "2")

	t.Log("a pod that was deleted while the agent was down frees its device")
	n.restartAgent(func(ctx context.Context, name string) error {
		defer kubectl(t, n.c, "delete", "pod", "second", "--force")
		return n.c.Local.Stop(ctx, name)
	})
	n.run("third", "Never", "1")
	n.await("/tmp/Dev-1", "logs", "third", "-c", "init")
	n.wantDevice("third", "sidecar", "1")
	n.wantDevice("third", "main", "2")

	t.Log("a pod that has succeeded needs no plug-in")
	n.endContainer("third")
	n.awaitPod("third", "{.status.phase}", "Succeeded")
	n.uninstall()
	n.restartAgent(n.c.Local.Stop)
	n.awaitFigures("resource", "0/0")
	n.awaitPod("third", "{.status.phase}", "Succeeded")
}

type sampleNode struct{ deviceNode }

func (n sampleNode) install() {
	n.Helper()
	n.apply("plugin.yaml", map[string]string{"COMMAND": "/sample"})
	n.awaitFigures("resource", "2/2")
}

func (n sampleNode) uninstall() {
	n.Helper()
	kubectl(n.T, n.c, "delete", "daemonset/plugin", "--cascade=foreground")
	n.awaitFigures("resource", "0/2")
}

func (n sampleNode) run(name, restart, extra string) {
	n.Helper()
	n.apply("sample.yaml", map[string]string{"NAME": name, "RESTART": restart, "EXTRA": extra})
}

func (n sampleNode) wantDevice(pod, container, number string) {
	n.Helper()
	n.await(fmt.Sprintf("/tmp/Dev-%s CDI-Dev-%[1]s block", number), "logs", pod, "-c", container)
}

// endContainer ignores the result, because the command may die with its container.
func (n sampleNode) endContainer(pod string) {
	_, _ = n.c.Kubectl(within(n.T, bound), "exec", pod, "-c", "main", "--", "/busybox", "kill", "1")
}

func (n sampleNode) restartContainer(pod, device string) {
	n.Helper()
	n.awaitPod(pod, "{.status.containerStatuses[0].ready}", "true")
	var restarts int
	_, err := fmt.Sscan(kubectl(n.T, n.c, "get", "pod", pod, "-o", "jsonpath="+restartsPath), &restarts)
	testkit.Must(n, err)
	n.endContainer(pod)
	n.awaitPod(pod, restartsPath+" {.status.containerStatuses[0].ready}", fmt.Sprint(restarts+1, " true"))
	n.wantDevice(pod, "main", device)
}
