package harness

import (
	"context"
	"fmt"
	"strings"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Resources of volumes.
var (
	Claims  = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	Volumes = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
)

// Claim returns a ReadWriteOnce claim in the namespace default.
func Claim(name, class, size string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolumeClaim"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name},
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: &class, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}},
		},
	}
}

// PodWithClaim returns a pod whose container has the claim of the pod's name at /data. Its label name has that name too.
func PodWithClaim(name string, container corev1.Container) *corev1.Pod {
	container.Name = "main"
	container.VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	claim := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name, Labels: map[string]string{"name": name}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{container}, Volumes: []corev1.Volume{{Name: "data", VolumeSource: claim}}},
	}
}

// ClaimFolder returns the folder of this machine that a running pod has for a claim of the namespace default.
func (c *Cluster) ClaimFolder(ctx context.Context, name string) (string, error) {
	var claim corev1.PersistentVolumeClaim
	var volume corev1.PersistentVolume
	if err := c.API.Get(ctx, Claims, metav1.NamespaceDefault, name, &claim); err != nil {
		return "", err
	}
	if claim.Spec.VolumeName == "" {
		return "", fmt.Errorf("the claim %s is not bound", name)
	}
	if err := c.API.Get(ctx, Volumes, "", claim.Spec.VolumeName, &volume); err != nil {
		return "", err
	}
	if volume.Spec.Local != nil {
		return volume.Spec.Local.Path, nil
	}
	all, err := mountinfo.GetMounts(mountinfo.PrefixFilter(c.Local.Dir()))
	if err != nil {
		return "", err
	}
	for _, m := range all {
		if strings.Contains(m.Mountpoint, "/pods/") && strings.Contains(m.Mountpoint, volume.Name) {
			return m.Mountpoint, nil
		}
	}
	return "", fmt.Errorf("no pod has mounted the claim %s", name)
}
