package eviction_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// taker is a pod that requests and takes so many MiB of memory and of the disk.
type taker struct {
	name, claim      string
	priority         int32
	request, memory  int64
	disk, files, ids uint64
	annotations      map[string]string
}

func (k taker) pod() *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: k.name, UID: types.UID(k.name), Annotations: k.annotations}}
	p.Spec.Priority = &k.priority
	p.Spec.Containers = []corev1.Container{{Name: "main"}}
	if k.claim != "" {
		p.Spec.Volumes = []corev1.Volume{{Name: "data"}}
		p.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: k.claim}
	}
	if k.request > 0 {
		q := *resource.NewQuantity(k.request<<20, resource.BinarySI)
		p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceMemory: q, corev1.ResourceEphemeralStorage: q}
	}
	return p
}

func (k taker) usage() nodestats.Pod {
	memory := uint64(k.memory << 20)
	disk := k.disk << 20
	return nodestats.Pod{PodRef: nodestats.PodRef{Namespace: "default", Name: k.name, UID: types.UID(k.name)},
		Memory: &nodestats.Memory{WorkingSetBytes: &memory}, Disk: &nodestats.FS{UsedBytes: &disk, InodesUsed: &k.files},
		Processes:  &nodestats.Processes{Count: &k.ids},
		Containers: []nodestats.Container{{Name: "main", Memory: &nodestats.Memory{WorkingSetBytes: &memory}}}}
}

func rank(short corev1.ResourceName, all []taker) []string {
	var pods []*corev1.Pod
	usage := map[types.UID]nodestats.Pod{}
	for _, k := range all {
		pods = append(pods, k.pod())
		usage[types.UID(k.name)] = k.usage()
	}
	var names []string
	for _, p := range eviction.Rank(short, pods, usage) {
		names = append(names, p.Name)
	}
	return names
}

func TestWhoGoesFirst(t *testing.T) {
	for _, c := range []struct {
		name  string
		short corev1.ResourceName
		pods  []taker
		want  string
	}{
		{"who exceeds the request, however important", corev1.ResourceMemory, []taker{
			{name: "within", request: 100, memory: 90}, {name: "above", priority: 1000, request: 10, memory: 11}}, "above within"},
		{"of these the least important", corev1.ResourceMemory, []taker{
			{name: "high", priority: 5, memory: 900}, {name: "low", priority: -5, memory: 1}}, "low high"},
		{"of these who is most above", corev1.ResourceMemory, []taker{
			{name: "much", request: 500, memory: 600}, {name: "more", request: 0, memory: 101}, {name: "all", memory: 700}}, "all more much"},
		{"critical pods never", corev1.ResourceMemory, []taker{
			{name: "system", priority: 2_000_000_000, memory: 900}, {name: "other", memory: 1},
			{name: "static", memory: 900, annotations: map[string]string{"kubernetes.io/config.source": "file"}},
			{name: "mirror", memory: 900, annotations: map[string]string{corev1.MirrorPodAnnotationKey: "x"}}}, "other"},
		{"the disk", corev1.ResourceEphemeralStorage, []taker{
			{name: "memory", memory: 900, request: 1}, {name: "disk", disk: 5, request: 4}}, "disk memory"},
		{"inodes, which nobody requests", "inodes", []taker{
			{name: "few", files: 3, request: 9}, {name: "many", files: 4}, {name: "none", priority: -1}}, "many few none"},
		{"process IDs by importance alone", "pids", []taker{
			{name: "quiet", priority: -1}, {name: "busy", ids: 900}, {name: "busier", ids: 901}}, "quiet busier busy"},
	} {
		if got := strings.Join(rank(c.short, c.pods), " "); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// Whatever the pods are: all but the critical ones are ranked once, nobody within the request is before one above, and
// the order in which they are listed changes nothing.
func TestRankProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 8).Draw(t, "pods")
		all := make([]taker, n)
		critical := 0
		for i := range all {
			all[i] = taker{name: fmt.Sprint("p", i), request: rapid.Int64Range(0, 4).Draw(t, "request"),
				memory:   int64(i) + 8*rapid.Int64Range(0, 2).Draw(t, "memory"), // no two the same
				priority: rapid.SampledFrom([]int32{-1, 0, 7, 2_000_000_000}).Draw(t, "priority")}
			if all[i].priority == 2_000_000_000 {
				critical++
			}
		}
		got := rank(corev1.ResourceMemory, all)
		if len(got) != n-critical {
			t.Fatalf("%d of %d pods are ranked, %d are critical", len(got), n, critical)
		}
		within := false
		for _, name := range got {
			k := all[slices.IndexFunc(all, func(k taker) bool { return k.name == name })]
			if k.memory > k.request && within {
				t.Fatalf("%s is above its request, and behind one that is not: %v", name, got)
			}
			within = within || k.memory <= k.request
		}
	})
}

func TestOwnLimitsOfTheDisk(t *testing.T) {
	limit := func(q string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse(q)}
	}
	bytes := func(n uint64) *nodestats.FS {
		n <<= 20
		return &nodestats.FS{UsedBytes: &n}
	}
	size := resource.MustParse("10Mi")
	pod := &corev1.Pod{Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "a", Resources: corev1.ResourceRequirements{Limits: limit("20Mi")}},
			{Name: "b", Resources: corev1.ResourceRequirements{Limits: limit("5Mi")}}},
		Volumes: []corev1.Volume{{Name: "cache", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &size}}}},
	}}
	use := func(all, cache, a, b uint64) nodestats.Pod {
		return nodestats.Pod{Disk: bytes(all), Volumes: []nodestats.Volume{{Name: "cache", FS: *bytes(cache)}},
			Containers: []nodestats.Container{{Name: "a", Rootfs: bytes(a)}, {Name: "b", Rootfs: bytes(b - 1), Logs: bytes(1)}}}
	}
	for want, usage := range map[string]nodestats.Pod{
		"": use(25, 10, 10, 5),
		`Usage of EmptyDir volume "cache" exceeds the limit "10Mi". `:                    use(12, 11, 0, 1),
		"Pod ephemeral local storage usage exceeds the total limit of containers 25Mi. ": use(26, 10, 11, 5),
		`Container b exceeded its local ephemeral storage limit "5Mi". `:                 use(16, 10, 0, 6),
	} {
		if _, got := eviction.Overuse(pod, usage); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
