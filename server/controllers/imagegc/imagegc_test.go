package imagegc_test

import (
	"slices"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/imagegc"
)

func sum(name string) string { return digest.FromString(name).String() }

func pinned(name string) string { return "holt.local/default/web@" + sum(name) }

func meta(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }

func tag(name string) *images.Tag {
	return &images.Tag{ObjectMeta: meta("web:" + name), Spec: images.TagSpec{Repository: "web", Tag: name, Digest: sum(name)}}
}

func TestCollection(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	loop := c.Loop(imagegc.New())
	for name, spec := range map[string]images.ManifestSpec{"index": {Manifests: []string{sum("member")}}, "member": {},
		"signature": {Subject: sum("member")}, "running": {}, "rollback": {}, "revision": {}, "late": {},
		"unused": {}, "unused signature": {Subject: sum("unused")}, "foreign": {}} {
		spec.Repository = "web"
		spec.MediaType = name
		spec.Digest = sum(name)
		spec.Blobs = []images.Blob{{Digest: sum(name)}}
		c.Create(&images.Manifest{ObjectMeta: meta("web@" + sum(name)), Spec: spec})
	}
	c.Create(tag("index"), tag("dangling"))
	pod := ct.Pod("p", nil)
	pod.Namespace = "default"
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{ImageID: pinned("running")}}
	c.Put(pod)
	c.Put(&appsv1.ReplicaSet{ObjectMeta: meta("old"), Spec: appsv1.ReplicaSetSpec{Template: ct.Template(nil, pinned("rollback"))}})
	c.Put(&appsv1.ControllerRevision{ObjectMeta: meta("old"), Data: runtime.RawExtension{Raw: []byte(`{"image": "` + pinned("revision") + `"}`)}})
	c.Put(&corev1.PodTemplate{ObjectMeta: metav1.ObjectMeta{Namespace: "other", Name: "t"}, Template: ct.Template(nil, pinned("foreign"))})
	after := func(minutes int) (left []string) {
		for range minutes {
			c.Now = c.Now.Add(time.Minute)
			c.Settle(nil, loop)
		}
		for _, m := range ct.List[*images.Manifest](c) {
			left = append(left, m.Spec.MediaType)
		}
		return slices.Sorted(slices.Values(left))
	}
	if left := after(59); len(left) != 10 || len(ct.List[*images.Tag](c)) != 1 {
		t.Fatalf("within the hour, %q and the tags %v are left", left, ct.List[*images.Tag](c))
	}
	c.Put(&corev1.PodTemplate{ObjectMeta: meta("t"), Template: ct.Template(nil, pinned("late"))})
	if left := after(300); !slices.Equal(left, []string{"index", "late", "member", "revision", "rollback", "running", "signature"}) {
		t.Fatalf("%q are left", left)
	}
	c.Remove(pod)
	c.Remove(&corev1.PodTemplate{ObjectMeta: meta("t")})
	c.Remove(tag("index"))
	soon := after(59)
	later := after(30)
	if len(soon) != 7 || !slices.Equal(later, []string{"revision", "rollback"}) {
		t.Errorf("first %q and then %q are left", soon, later)
	}
}
