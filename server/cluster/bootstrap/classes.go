package bootstrap

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/sleep"
)

const classesRetryDelay = 2 * time.Second

// AddStorageClasses creates the classes sized and replicated. It does so once in a cluster's life, so users may replace or
// delete the classes. It returns when that is done, or when ctx ends.
func (b *Bootstrapper) AddStorageClasses(ctx context.Context) {
	for ctx.Err() == nil {
		err := addStorageClasses(ctx, b.objects)
		if err == nil {
			return
		}
		b.cfg.Log.Debug("the \"sized\" and \"replicated\" storage classes have not been created yet", "error", err)
		sleep.For(ctx, classesRetryDelay)
	}
}

func addStorageClasses(ctx context.Context, o systemObjects) error {
	marker := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "holt-storage-classes"},
		Data: map[string]string{"note": "Holt has created the \"sized\" and \"replicated\" storage classes. " +
			"If you delete this ConfigMap, the next leader creates them again."}}
	if _, done := o.view().Get(o.key(marker)); done {
		return nil
	}
	var ops []fsm.Op
	for _, obj := range []fsm.Value{diskImageClass(copies.SizedClass, "1"), diskImageClass(copies.ReplicatedClass, "2"), marker} {
		if _, exists := o.view().Get(o.key(obj)); exists {
			continue
		}
		op, err := CreateOp(o.kinds, obj)
		if err != nil {
			return err
		}
		ops = append(ops, op)
	}
	return o.write(ctx, ops...)
}

func diskImageClass(name, count string) *storagev1.StorageClass {
	return &storagev1.StorageClass{
		ObjectMeta:           metav1.ObjectMeta{Name: name},
		Provisioner:          copies.Driver,
		Parameters:           map[string]string{"copies": count},
		VolumeBindingMode:    new(storagev1.VolumeBindingWaitForFirstConsumer),
		AllowVolumeExpansion: new(true),
	}
}
