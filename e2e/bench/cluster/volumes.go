package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/csidriver"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// suiteEnv names the folder of make suite-storage.
	suiteEnv = "HOLT_SUITE"
	// volumeClass binds at once, and has volumes with ext4.
	volumeClass = "bench"
)

var attachments = storagev1.SchemeGroupVersion.WithResource("volumeattachments")

// volumes measures pods and claims with the CSI test driver.
func (b *bench) volumes(ctx context.Context) error {
	driver := csidriver.Options{Program: filepath.Join(os.Getenv(suiteEnv), "csi"), Sidecars: os.Getenv(suiteEnv)}
	if driver.Sidecars == "" {
		return fmt.Errorf("%s is not set; run: make bench TABLES=cluster-volumes", suiteEnv)
	}
	if err := driver.Pack(b.programs.Images); err != nil {
		return err
	}
	if err := b.startWith(ctx, driver); err != nil {
		return err
	}
	for round := range b.Rounds {
		if err := b.manyClaims(ctx, round); err != nil {
			return err
		}
	}
	return b.podsWithVolumes(ctx)
}

func (b *bench) startWith(ctx context.Context, driver csidriver.Options) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := b.start(ctx); err != nil {
		return err
	}
	if _, err := driver.Install(ctx, b.cluster); err != nil {
		return err
	}
	return b.cluster.API.Create(ctx, storagev1.SchemeGroupVersion.WithResource("storageclasses"), &storagev1.StorageClass{
		TypeMeta: metav1.TypeMeta{APIVersion: "storage.k8s.io/v1", Kind: "StorageClass"}, ObjectMeta: metav1.ObjectMeta{Name: volumeClass},
		Provisioner: csidriver.Name, Parameters: map[string]string{"csi.storage.k8s.io/fstype": "ext4"},
	})
}

// podsWithVolumes starts one pod after the other. The first turn formats the bound claim's volume, and does not count.
func (b *bench) podsWithVolumes(ctx context.Context) error {
	if err := b.cluster.API.Create(ctx, harness.Claims, claim("kept")); err != nil {
		return err
	}
	for turn := range 2*b.Rounds + 1 {
		for _, one := range []struct {
			row string
			pod *corev1.Pod
		}{
			{"one pod without a volume, from create to Running", whoami(fmt.Sprint("plain-", turn))},
			{"one pod with a bound claim", withVolume(fmt.Sprint("bound-", turn), claimed("kept"))},
			{"one pod with a new claim", withVolume(fmt.Sprint("new-", turn), corev1.VolumeSource{
				Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: claim("").Spec}},
			})},
		} {
			took, err := runPod(ctx, b.cluster.API, one.pod, running)
			if err := errors.Join(err, b.awaitNone(ctx, attachments)); err != nil {
				return fmt.Errorf("%s: %w", one.row, err)
			}
			if turn > 0 {
				b.table.AddTimes(one.row, holt, took)
			}
		}
	}
	return nil
}

// manyClaims creates claims at once, then a pod for each, and removes them all.
func (b *bench) manyClaims(ctx context.Context, round int) error {
	api := b.cluster.API
	name := func(i int) string { return fmt.Sprintf("many-%d-%d", round, i) }
	remove := func(r schema.GroupVersionResource) func(context.Context, int) error {
		return func(ctx context.Context, i int) error {
			return api.Delete(ctx, r, namespace, name(i), metav1.DeleteOptions{})
		}
	}
	for _, step := range []struct {
		row      string
		resource schema.GroupVersionResource
		do       func(context.Context, int) error
		is       func(event) bool
	}{
		{"%d claims, from create to Bound", harness.Claims, func(ctx context.Context, i int) error {
			return api.Create(ctx, harness.Claims, claim(name(i)))
		}, bound},
		{"%d pods with these claims, from create to Running", harness.PodsKind, func(ctx context.Context, i int) error {
			return api.Create(ctx, harness.PodsKind, withVolume(name(i), claimed(name(i))))
		}, running},
		{"%d pods with claims, from delete to gone", harness.PodsKind, remove(harness.PodsKind), deleted},
	} {
		took, err := each(ctx, b.cluster.API, step.resource, step.do, step.is)
		if err != nil {
			return err
		}
		b.table.AddTimes(fmt.Sprintf(step.row, burstPods), holt, took)
	}
	if err := b.awaitNone(ctx, attachments); err != nil {
		return err
	}
	if _, err := each(ctx, b.cluster.API, harness.Claims, remove(harness.Claims), deleted); err != nil {
		return err
	}
	return b.awaitNone(ctx, harness.Volumes)
}

// awaitNone waits until a cluster-wide resource has no objects.
func (b *bench) awaitNone(ctx context.Context, r schema.GroupVersionResource) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return harness.Await(ctx, "all "+r.Resource+" are gone", func(ctx context.Context) error {
		list, err := harness.List[metav1.PartialObjectMetadataList](ctx, b.cluster.API, r, "", "")
		if err == nil && len(list.Items) > 0 {
			return fmt.Errorf("%d are left", len(list.Items))
		}
		return err
	})
}

func claim(name string) *corev1.PersistentVolumeClaim {
	c := harness.Claim(name, volumeClass, "16Mi")
	c.Labels = map[string]string{burstLabel: ""}
	return c
}

func claimed(name string) corev1.VolumeSource {
	return corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
}

// withVolume is a pod of a burst that may run on any node.
func withVolume(name string, source corev1.VolumeSource) *corev1.Pod {
	pod := oneOfMany(name, "")
	pod.Spec.NodeSelector = nil
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: source}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	return pod
}
