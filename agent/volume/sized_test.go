package volume_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

func TestAChangeOfADiskImageEndsThePauseOfItsPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		images := sizedtest.New(t, t.TempDir())
		images.Create("v", copies.Spec{FSType: "ext4", Copies: []copies.Copy{{Node: sizedtest.Name, ID: 1, State: copies.Retired, Size: 1},
			{Node: "there", ID: 2, State: copies.Stale}}})
		images.Start(true)
		f := newFixture(t, claimSource("c"))
		f.node.Sized = images.Manager
		f.restart()
		f.volumes = map[string]*corev1.PersistentVolume{"c": {ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "v"}}}}}
		after := func(d time.Duration, want string) {
			t.Helper()
			_, _ = f.set.Make(context.Background(), f.pod, field)
			time.Sleep(d)
			synctest.Wait()
			if _, err := f.set.Make(context.Background(), f.pod, field); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("the error is %v, want %q", err, want)
			}
		}
		after(time.Minute, "copy is Retired")
		images.Change("v", func(v *copies.VolumeCopies) { v.Spec.Snapshot = true })
		after(time.Second/4, "is a volume snapshot")
		if f.asked > 15 {
			t.Errorf("the pod has asked %d times in a minute", f.asked)
		}
	})
}
