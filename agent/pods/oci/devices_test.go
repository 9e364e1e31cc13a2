package oci_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAddDevice(t *testing.T) {
	link := filepath.Join(t.TempDir(), "by-id")
	testkit.Must(t, os.Symlink("/dev/zero", link))
	spec := specWith(t, func(*oci.Container) {})
	testkit.Must(t, oci.AddDevice(spec, "/dev/null", "/dev/disk", ""))
	testkit.Must(t, oci.AddDevice(spec, link, "/dev/disk", "r"))
	if d := spec.Linux.Devices; len(d) != 1 || d[0].Path != "/dev/disk" || d[0].Type != "c" || d[0].Major != 1 || d[0].Minor != 5 {
		t.Errorf("devices: %+v", d)
	}
	rule := func(minor int64, access string) specs.LinuxDeviceCgroup {
		return specs.LinuxDeviceCgroup{Allow: true, Type: "c", Major: new(int64(1)), Minor: &minor, Access: access}
	}
	if diff := cmp.Diff([]specs.LinuxDeviceCgroup{{Access: "rwm"}, rule(3, "rwm"), rule(5, "r")}, spec.Linux.Resources.Devices); diff != "" {
		t.Error(diff)
	}
	testkit.Must(t, oci.AddDevice(spec, "/dev", "/host", "rw"))
	if !slices.ContainsFunc(spec.Linux.Devices, func(d specs.LinuxDevice) bool { return d.Path == "/host/null" }) {
		t.Errorf("the folder's devices are missing: %+v", spec.Linux.Devices)
	}
	for want, n := range map[string]oci.DeviceNode{
		"no such file": {HostPath: "/dev/none"}, "neither a device": {HostPath: t.TempDir()}, "only the letters r, w and m": {HostPath: "/dev/null", Permissions: "rx"},
	} {
		if err := oci.AddDevice(spec, n.HostPath, "/dev/x", n.Permissions); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", n, err, want)
		}
	}
}

func TestEditsOfDevicePlugins(t *testing.T) {
	spec := specWith(t, func(c *oci.Container) {
		c.Container.Env = []corev1.EnvVar{{Name: "OWN", Value: "pod"}}
		c.Container.Command = []string{"use", "$(GPU)"}
		c.Env, _ = oci.Env(t.Context(), c.Pod, c.Container, oci.Surroundings{}, nil)
		c.Image.Env = []string{"GPU=all"}
		c.Mounts = []specs.Mount{{Destination: "/opt"}}
		c.Devices = oci.Devices{Env: map[string]string{"GPU": "0", "OWN": "plug-in"}, Mounts: []specs.Mount{{Destination: "/opt/driver"}}}
	})
	if env := spec.Process.Env; !slices.Contains(env, "GPU=0") || !slices.Contains(env, "OWN=pod") || spec.Process.Args[1] != "0" {
		t.Errorf("environment %q and command %q", env, spec.Process.Args)
	}
	if last := spec.Mounts[len(spec.Mounts)-1]; last.Destination != "/opt/driver" {
		t.Errorf("the last mount is %s, which hides the plug-in's", last.Destination)
	}
}

const gpuSpec = `
cdiVersion: 0.5.0
kind: vendor.com/gpu
containerEdits:
  hooks: [{hookName: createContainer, path: /usr/bin/vendor-hook}]
devices:
- name: "0"
  containerEdits:
    deviceNodes: [{path: /dev/gpu0, hostPath: /dev/zero, permissions: rw}]
    hooks: [{hookName: createRuntime, path: /var/lib/kubelet/reset}]
    mounts: [{hostPath: /var/lib/kubelet/metadata.json, containerPath: /var/run/gpu/metadata.json}]
- name: "1"
  containerEdits: {env: [SECOND=yes]}
`

func TestCDI(t *testing.T) {
	paths := nodepaths.Paths{Redirect: true}.OrBelow(t.TempDir())
	dir := paths.OnMachine("/var/run/cdi")
	testkit.Must(t, os.MkdirAll(dir, 0o700))
	inject := func(d oci.Devices) (*specs.Spec, error) {
		d.Paths = paths
		return specFor(t, nil, func(c *oci.Container) { c.Devices = d })
	}
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "broken.json"), []byte("{"), 0o600))
	both := oci.Devices{CDI: []string{"vendor.com/gpu=0"}, Annotations: map[string]string{"cdi.k8s.io/gpu": "vendor.com/gpu=0,vendor.com/gpu=1"}}
	if _, err := inject(both); err == nil || !strings.Contains(err.Error(), "vendor.com/gpu=1") || !strings.Contains(err.Error(), "broken.json") {
		t.Errorf("without the spec: %v", err)
	}
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "gpu.yaml"), []byte(gpuSpec), 0o600))
	spec, err := inject(both)
	testkit.Must(t, err)
	want := &specs.Hooks{CreateRuntime: []specs.Hook{{Path: paths.Kubelet + "/reset"}}, CreateContainer: []specs.Hook{{Path: "/usr/bin/vendor-hook"}}}
	if diff := cmp.Diff(want, spec.Hooks); diff != "" {
		t.Error(diff)
	}
	d := spec.Linux.Devices
	rules := spec.Linux.Resources.Devices
	if len(d) != 1 || d[0].Minor != 5 || len(rules) != 2 || rules[1].Access != "rw" {
		t.Errorf("devices %+v and rules %+v", d, rules)
	}
	if m := spec.Mounts[len(spec.Mounts)-1]; m.Source != paths.Kubelet+"/metadata.json" {
		t.Errorf("the spec's mount: %+v", m)
	}
	if !slices.Contains(spec.Process.Env, "SECOND=yes") {
		t.Errorf("the annotation's device is missing: %q", spec.Process.Env)
	}
	if _, err := inject(oci.Devices{Annotations: map[string]string{"cdi.k8s.io/gpu": "nonsense"}}); err == nil {
		t.Error("a name that is not qualified is no error")
	}
}
