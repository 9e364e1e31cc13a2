package static_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyTheMirrorsOfOwnStaticPodsCount(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	own := f.List()[0]
	addMirror := func(namespace, name string, original types.UID) {
		f.api.pods[namespace+"/"+name] = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name,
			Annotations: map[string]string{corev1.MirrorPodAnnotationKey: string(original)}}}
	}
	f.api.pods["plain"] = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "plain", UID: "plain-uid"}}
	addMirror("other", "of-a-plain-pod", "plain-uid")
	addMirror("other", "of-a-path", "../..")
	addMirror("other", own.Name, own.UID)
	addMirror("default", "under-another-name", own.UID)

	check := func(when string) {
		t.Helper()
		var got []string
		for _, pod := range f.WithoutForeignMirrors() {
			got = append(got, pod.Namespace+"/"+pod.Name)
		}
		slices.Sort(got)
		if want := []string{"default/plain", "default/web-node-1"}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	check("while the static pod runs")
	testkit.Must(t, os.Remove(filepath.Join(f.dir, "web.yaml")))
	testkit.Must(t, f.Load())
	check("while the static pod terminates")
}
