package devices_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/devices"
	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	gpu = "example.com/gpu"
	nic = "example.com/nic"
)

// The messages of device plug-ins. TestDevices in e2e checks the field numbers against Kubernetes' own code.
type (
	pair struct {
		First  string `proto:"1"`
		Second string `proto:"2"`
	}
	triple struct {
		First  string `proto:"1"`
		Second string `proto:"2"`
		Third  string `proto:"3"`
	}
	pluginOptions struct {
		PreStart  bool `proto:"1"`
		Preferred bool `proto:"2"`
	}
	preference struct {
		Available []string `proto:"1"`
		Must      []string `proto:"2"`
		Size      int32    `proto:"3"`
	}
	allocated struct {
		Env         map[string]string `proto:"1"`
		Mounts      []pair            `proto:"2"`
		Nodes       []triple          `proto:"3"`
		Annotations map[string]string `proto:"4"`
		CDI         []text            `proto:"5"`
	}
)

// plugin is a device plug-in. It prefers the device z, and names devices that it does not have.
type plugin struct {
	journal
	resource, socket string
	methods          grpc.Methods
	devices          repeat[list[pair]]
	stop             func()
}

func newPlugin(resource string, options pluginOptions, ids ...string) *plugin {
	p := &plugin{resource: resource}
	p.list(ids...)
	const service = "/v1beta1.DevicePlugin/"
	p.methods = grpc.Methods{
		service + "GetDevicePluginOptions": grpc.Unary(func(context.Context, *grpc.Empty) (pluginOptions, error) { return options, nil }),
		service + "ListAndWatch":           grpc.Streaming(p.devices.serve),
		service + "GetPreferredAllocation": grpc.Unary(func(ctx context.Context, r *list[preference]) (list[list[string]], error) {
			return list[list[string]]{[]list[string]{{[]string{"unknown", "z", "z"}}}}, p.note(ctx, "Prefer", fmt.Sprint(r.Items[0]))
		}),
		service + "Allocate": grpc.Unary(func(ctx context.Context, r *list[list[string]]) (list[allocated], error) {
			ids := r.Items[0].Items
			return list[allocated]{[]allocated{{
				Env: map[string]string{"IDS": strings.Join(ids, ",")}, Annotations: map[string]string{"by": resource},
				Mounts: []pair{{"/driver", "/var/lib/kubelet/driver"}}, Nodes: []triple{{"/dev/gpu", "/dev/zero", "rw"}}, CDI: []text{{"vendor.com/gpu=" + ids[0]}},
			}}}, p.note(ctx, "Allocate", ids...)
		}),
		service + "PreStartContainer": grpc.Unary(func(ctx context.Context, r *list[string]) (grpc.Empty, error) {
			return grpc.Empty{}, p.note(ctx, "PreStart", r.Items...)
		}),
	}
	return p
}

// list announces devices. An ID that ends with ! is unhealthy.
func (p *plugin) list(ids ...string) {
	var all list[pair]
	for _, id := range ids {
		id, sick := strings.CutSuffix(id, "!")
		all.Items = append(all.Items, pair{id, map[bool]string{false: "Healthy", true: "Unhealthy"}[sick]})
	}
	p.devices.set(all)
}

func (n *node) register(version, endpoint, resource string) error {
	return call(n.Context(), kubeletSocket(n.paths.DevicePlugins()), "/v1beta1.Registration/Register", triple{version, endpoint, resource}, new(grpc.Empty))
}

// serve makes the plug-in's socket after the agent has removed the old sockets.
func (n *node) serve(p *plugin, endpoint string) {
	if n.register("", "", "") == nil {
		n.Fatal("an empty registration was accepted")
	}
	p.socket = filepath.Join(n.paths.DevicePlugins(), endpoint)
	p.stop = grpctest.Serve(n, p.socket, p.methods)
}

// plug registers a plug-in, and waits until the node has its figures.
func (n *node) plug(p *plugin, endpoint, figures string) *plugin {
	n.Helper()
	n.serve(p, endpoint)
	testkit.Must(n, n.register("v1beta1", endpoint, p.resource))
	n.awaitFigures(p.resource, figures)
	return p
}

// awaitFigures waits for ALLOCATABLE/CAPACITY.
func (n *node) awaitFigures(resource, want string) {
	n.Helper()
	testkit.Await(n, resource+" "+want, func() bool {
		s := corev1.NodeStatus{Capacity: corev1.ResourceList{}, Allocatable: corev1.ResourceList{}}
		n.Plugins.Advertise(&s)
		allocatable := s.Allocatable[corev1.ResourceName(resource)]
		capacity := s.Capacity[corev1.ResourceName(resource)]
		return allocatable.String()+"/"+capacity.String() == want
	})
}

// ids returns the devices that each container of a pod is started with.
func (n *node) ids(pod *corev1.Pod) string {
	n.Helper()
	var all []string
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		d, err := n.BeforeStart(n.Context(), pod, &c)
		testkit.Must(n, err)
		all = append(all, d.Env["IDS"])
	}
	return strings.Join(all, " ")
}

func (n *node) wantIDs(pod *corev1.Pod, want string) {
	n.Helper()
	if got := n.ids(pod); got != want {
		n.Errorf("%s has the devices %q, want %q", pod.Name, got, want)
	}
}

func TestPluginWithAllOptions(t *testing.T) {
	n := newNode(t)
	p := n.plug(newPlugin(gpu, pluginOptions{true, true}, "a", "b", "sick!", "z"), "gpu.sock", "3/4")
	pod := newPod("first", needing("main", gpu, 2), needing("by-hand", "example.com/dongle", 1))
	n.prepare(pod)
	n.prepare(pod)
	p.wantCalls(t, "Prefer {[a b z] [] 2}", "Allocate z a")
	got, err := n.BeforeStart(t.Context(), pod, &pod.Spec.Containers[0])
	testkit.Must(t, err)
	want := oci.Devices{Env: map[string]string{"IDS": "z,a"}, Annotations: map[string]string{"by": gpu},
		Mounts: []specs.Mount{{Destination: "/driver", Type: "bind", Source: n.paths.Kubelet + "/driver", Options: []string{"rbind", "rprivate", "rw"}}},
		Nodes:  []oci.DeviceNode{{HostPath: "/dev/zero", Path: "/dev/gpu", Permissions: "rw"}}, CDI: []string{"vendor.com/gpu=z"},
		Paths: n.paths}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if _, err := os.Stat(want.Mounts[0].Source); err != nil {
		t.Errorf("the missing source of the mount was not made: %v", err)
	}
	n.wantIDs(pod, "z,a ")
	p.wantCalls(t, "PreStart z a", "PreStart z a")

	second := newPod("second", needing("main", gpu, 1))
	n.prepare(second)
	n.wantIDs(second, "b") // not the preferred device, which is taken
	p.fail("PreStart", broken)
	if _, err := n.BeforeStart(t.Context(), pod, &pod.Spec.Containers[0]); err == nil || !strings.Contains(err.Error(), "on fire") {
		t.Errorf("a failed PreStartContainer: %v", err)
	}
	n.restart()
	if _, err := n.BeforeStart(t.Context(), pod, &pod.Spec.Containers[0]); err == nil || !strings.Contains(err.Error(), "not connected") {
		t.Errorf("PreStartContainer without its plug-in: %v", err)
	}
}

func TestInitContainersPassTheirDevicesOn(t *testing.T) {
	n := newNode(t)
	n.plug(newPlugin(gpu, pluginOptions{}, "a", "b", "c", "d"), "gpu.sock", "4/4")
	pod := newPod("pod", needing("main", gpu, 1), needing("other", gpu, 1))
	pod.Spec.InitContainers = []corev1.Container{needing("init", gpu, 2), needing("sidecar", gpu, 1), needing("later", gpu, 2)}
	pod.Spec.InitContainers[1].RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	n.prepare(pod)
	n.wantIDs(pod, "a,b a b,c b c")
}

func TestADeviceHasOnePod(t *testing.T) {
	n := newNode(t)
	n.plug(newPlugin(gpu, pluginOptions{Preferred: true}, "a", "b", "c", "z"), "gpu.sock", "4/4")
	var holders [4]sync.Mutex
	var group sync.WaitGroup
	for i := range 12 {
		group.Go(func() {
			pod := newPod(fmt.Sprint(i), needing("main", gpu, int64(1+i%2)))
			for range 5 {
				for n.Prepare(t.Context(), pod) != nil {
				}
				var held []*sync.Mutex
				for id := range strings.SplitSeq(n.ids(pod), ",") {
					if holder := &holders[strings.Index("abcz", id)]; holder.TryLock() {
						held = append(held, holder)
					} else {
						t.Errorf("device %s has two pods", id)
					}
				}
				_ = n.Prepare(t.Context(), newPod("greedy"+pod.Name, needing("main", gpu, 5))) // lets the others run meanwhile
				for _, holder := range held {
					holder.Unlock()
				}
				n.release(pod)
			}
		})
	}
	group.Wait()
}

func TestPodWaitsForAHealthyDevice(t *testing.T) {
	n := newNode(t)
	p := n.plug(newPlugin(gpu, pluginOptions{}, "a", "b!"), "gpu.sock", "1/2")
	first := newPod("first", needing("main", gpu, 1))
	second := newPod("second", needing("main", gpu, 1))
	n.prepare(first)
	n.awaitHealth(first, gpu+" a:Healthy")
	n.want(n.Prepare(t.Context(), second), "FailedAllocateDevices: Failed to allocate devices: container main needs 1 of example.com/gpu, but the node has 0")
	before := n.changes.Load()
	p.list("a!", "b")
	n.awaitHealth(first, gpu+" a:Unhealthy")
	testkit.Await(t, "the change to be told", func() bool { return n.changes.Load() > before })
	n.prepare(second)
	n.wantIDs(second, "b")
	p.stop()
	n.awaitFigures(gpu, "0/2")
	n.awaitHealth(first, gpu+" a:Unknown")
	n.wantIDs(first, "a") // a container restarts without its plug-in
}

func TestAllocationsOutliveRestarts(t *testing.T) {
	n := newNode(t)
	p := n.plug(newPlugin(gpu, pluginOptions{}, "a", "b", "c"), "gpu.sock", "3/3")
	gone := newPod("gone", needing("main", gpu, 1))
	kept := newPod("kept", needing("main", gpu, 1))
	moved := newPod("moved", needing("main", gpu, 1))
	n.prepare(gone)
	n.prepare(kept)
	n.prepare(moved)
	n.release(gone)
	p.wantCalls(t, "Allocate a", "Allocate b", "Allocate c")
	n.restart()
	testkit.Await(t, "the removal of the plug-in's socket", func() bool {
		_, err := os.Stat(p.socket)
		return os.IsNotExist(err)
	})
	n.wantIDs(kept, "b")
	if holders := n.Holders(); len(holders) != 2 || slices.Contains(holders, gone.UID) {
		t.Errorf("holders: %v", holders)
	}
	// After a reboot, each pod is prepared again.
	n.want(n.Prepare(t.Context(), kept), "the device plugin for example.com/gpu is not connected")
	p.list("a", "b", "c!")
	n.plug(p, "gpu.sock", "2/3")
	n.want(n.Prepare(t.Context(), newPod("new", needing("main", gpu, 2))), "the node has 1 available (NotEnoughDevices)")
	n.prepare(kept)
	n.prepare(moved)
	p.wantCalls(t, "Allocate b", "Allocate a")
}

func TestRollingUpdateOfAPlugin(t *testing.T) {
	n := newNode(t)
	old := n.plug(newPlugin(gpu, pluginOptions{}, "a"), "old.sock", "1/1")
	slow := newPlugin(gpu, pluginOptions{})
	slow.methods["/v1beta1.DevicePlugin/ListAndWatch"] = func(ctx context.Context, _ io.Reader, _ func(any) error) error {
		<-ctx.Done()
		return nil
	}
	n.plug(slow, "slow.sock", "1/1")
	n.prepare(newPod("first", needing("main", gpu, 1)))
	old.wantCalls(t, "Allocate a")
	n.plug(newPlugin(gpu, pluginOptions{}, "a", "b", "c"), "undone.sock", "3/3").stop()
	n.awaitFigures(gpu, "1/1")
	next := n.plug(newPlugin(gpu, pluginOptions{}, "a", "b"), "next.sock", "2/2")
	old.stop()
	n.prepare(newPod("second", needing("main", gpu, 1)))
	next.wantCalls(t, "Allocate b")
}

func TestPluginInTheRegistry(t *testing.T) {
	n := newNode(t)
	p := newPlugin(gpu, pluginOptions{}, "a")
	n.serve(p, "gpu.sock")
	present, remove := context.WithCancel(t.Context())
	testkit.Must(t, n.Plugins.Register(present, plugins.Plugin{Name: gpu, Endpoint: p.socket, Versions: []string{"v2", "v1beta1"}}))
	n.awaitFigures(gpu, "1/1")
	remove()
	n.awaitFigures(gpu, "0/1")
}

func TestBadRegistrations(t *testing.T) {
	n := newNode(t)
	p := newPlugin(gpu, pluginOptions{})
	delete(p.methods, "/v1beta1.DevicePlugin/GetDevicePluginOptions")
	n.serve(p, "gpu.sock")
	for _, test := range []struct{ version, resource, want string }{
		{"v1alpha", gpu, "only v1beta1"}, {"v1beta1", "memory", "invalid"}, {"v1beta1", "kubernetes.io/gpu", "invalid"},
		{"v1beta1", "example.com/a b", "invalid"}, {"v1beta1", gpu, "failed to get device plugin options"},
	} {
		if err := n.register(test.version, "gpu.sock", test.resource); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
	n.prepare(newPod("pod", needing("main", gpu, 1)))
	if files, _ := filepath.Glob(n.dir + "/*.json"); len(files) > 0 {
		t.Errorf("a node without plug-ins has written %v", files)
	}
}

func TestFaultyPluginDelaysOnlyItsPods(t *testing.T) {
	n := newNode(t)
	pod := newPod("pod", needing("main", gpu, 1))
	for answer, want := range map[any]string{grpc.Empty{}: "no container response", text{"\xff\xff"}: "calling Allocate on the device plugin"} {
		garbage := newPlugin(gpu, pluginOptions{}, "a")
		garbage.methods["/v1beta1.DevicePlugin/Allocate"] = grpc.Unary(func(context.Context, *grpc.Empty) (any, error) { return answer, nil })
		n.plug(garbage, "gpu.sock", "1/1")
		n.want(n.Prepare(t.Context(), pod), want)
		garbage.stop()
		n.awaitFigures(gpu, "0/1")
	}
	p := n.plug(newPlugin(gpu, pluginOptions{}, "a"), "gpu.sock", "1/1")
	p.fail("Allocate", broken)
	n.want(n.Prepare(t.Context(), pod), "on fire")

	called := p.hang("Allocate")
	ctx, cancel := context.WithCancel(t.Context())
	var stuck sync.WaitGroup
	stuck.Go(func() { _ = n.Prepare(ctx, pod) })
	<-called
	n.plug(newPlugin(nic, pluginOptions{}, "eth"), "nic.sock", "1/1")
	other := newPod("other", needing("main", nic, 1))
	n.prepare(other)
	n.release(other)
	cancel()
	stuck.Wait()
	p.fail("Allocate", nil)
	n.prepare(newPod("next", needing("main", gpu, 1))) // no failed attempt has kept the device
}

func TestDamagedCheckpoint(t *testing.T) {
	for file, content := range map[string]string{"device-plugins.json": `{"pods": [`, "resource-claims.json": ""} {
		dir := t.TempDir()
		testkit.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600))
		if _, err := devices.Open(devices.Config{DataDir: dir}); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestCheckpointThatCannotBeWritten(t *testing.T) {
	n := newNode(t)
	n.plug(newPlugin(gpu, pluginOptions{}, "a"), "gpu.sock", "1/1")
	file := filepath.Join(n.dir, "device-plugins.json")
	pod := newPod("pod", needing("main", gpu, 1))
	testkit.Must(t, os.Remove(file))
	testkit.Must(t, os.MkdirAll(file+"/in-the-way", 0o700))
	n.want(n.Prepare(t.Context(), pod), "record the node's devices")
	n.want(n.Prepare(t.Context(), pod), "record the node's devices")
	testkit.Must(t, os.RemoveAll(file))
	n.prepare(pod)
	n.restart()
	n.wantIDs(pod, "a")
}
