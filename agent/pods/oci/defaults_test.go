package oci_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods/oci"
)

func specWith(t *testing.T, change func(*oci.Container)) *specs.Spec {
	t.Helper()
	c := oci.Container{Pod: &corev1.Pod{}, Container: &corev1.Container{Command: []string{"c"}}, Env: &oci.Variables{},
		Hostname: "of-the-pod", Capabilities: 1<<41 - 1}
	change(&c)
	spec, err := oci.Spec(c)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestAPodOnTheHostNetworkHasTheHostsName(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for hostNetwork, want := range map[bool]string{false: "of-the-pod", true: host} {
		env := specWith(t, func(c *oci.Container) { c.Pod.Spec.HostNetwork = hostNetwork }).Process.Env
		if !slices.Contains(env, "HOSTNAME="+want) {
			t.Errorf("hostNetwork %t: %q lacks the name %s", hostNetwork, env, want)
		}
	}
}

func TestOnlyABidirectionalVolumeSharesTheRoot(t *testing.T) {
	for option, want := range map[string]string{"rprivate": "", "rslave": "", "rshared": "rshared"} {
		spec := specWith(t, func(c *oci.Container) { c.Mounts = []specs.Mount{{Options: []string{"rbind", option}}} })
		if got := spec.Linux.RootfsPropagation; got != want {
			t.Errorf("a volume with %s: %q, want %q", option, got, want)
		}
	}
}

func TestDroppingAllCapabilitiesWinsOverAddingAll(t *testing.T) {
	spec := specWith(t, func(c *oci.Container) {
		c.Container.SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{
			Add: []corev1.Capability{"ALL", "KILL"}, Drop: []corev1.Capability{"ALL"}}}
	})
	if got := spec.Process.Capabilities.Bounding; !slices.Equal(got, []string{"CAP_KILL"}) {
		t.Errorf("got %v", got)
	}
}

func TestMaskedAndReadOnlyPathsAreTheKubelets(t *testing.T) {
	linux := specWith(t, func(*oci.Container) {}).Linux
	perCPU := func(path string) bool { return strings.HasSuffix(path, "/thermal_throttle") }
	masked := slices.DeleteFunc(slices.Clone(linux.MaskedPaths), perCPU)
	want := strings.Fields(`/proc/asound /proc/acpi /proc/interrupts /proc/kcore /proc/keys /proc/latency_stats /proc/timer_list
		/proc/timer_stats /proc/sched_debug /proc/scsi /sys/firmware /sys/devices/virtual/powercap`)
	if !slices.Equal(masked, want) {
		t.Errorf("masked: %q", masked)
	}
	if !slices.Equal(linux.ReadonlyPaths, strings.Fields("/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger")) {
		t.Errorf("read-only: %q", linux.ReadonlyPaths)
	}
}

// The node has 1000Mi, so each Mi of a request lowers the score by one.
func TestTheOOMScoreOfASidecar(t *testing.T) {
	memory := func(amount string) corev1.ResourceRequirements {
		return corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(amount)}}
	}
	for name, test := range map[string]struct {
		podLevel *corev1.ResourceRequirements
		want     int
	}{
		"that of the smallest main container":  {nil, 900},
		"with a third of the pod's spare 90Mi": {new(memory("500Mi")), 870},
	} {
		spec := specWith(t, func(c *oci.Container) {
			c.Container.Name = "sidecar"
			c.Container.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
			c.Container.Resources = memory("10Mi")
			c.Pod.Spec.InitContainers = []corev1.Container{*c.Container}
			c.Pod.Spec.Containers = []corev1.Container{{Name: "small", Resources: memory("100Mi")}, {Name: "large", Resources: memory("300Mi")}}
			c.Pod.Spec.Resources = test.podLevel
			c.Capacity = memory("1000Mi").Requests
		})
		if got := *spec.Process.OOMScoreAdj; got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
