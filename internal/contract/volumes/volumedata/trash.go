package volumedata

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// TrashNamespace and TrashName identify the ConfigMap that turns the trash on. Holt creates it once in a cluster's
	// life (see package safedefaults). Every node may read it.
	TrashNamespace = metav1.NamespaceSystem
	TrashName      = "holt-volume-trash"
	// DefaultKeep is how long the trash keeps the data of a deleted volume.
	DefaultKeep = 24 * time.Hour

	keepKey = "keep"
)

// TrashSetting returns the ConfigMap that makes nodes keep deleted data for this long.
func TrashSetting(keep time.Duration) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: TrashNamespace, Name: TrashName},
		Data:       map[string]string{keepKey: keep.String()},
	}
}

// KeepOf returns how long the setting keeps deleted data. If the setting is invalid, it returns DefaultKeep along with the
// error, because a typo must not erase anything.
func KeepOf(setting *corev1.ConfigMap) (time.Duration, error) {
	keep, err := time.ParseDuration(setting.Data[keepKey])
	if err != nil || keep <= 0 {
		return DefaultKeep, fmt.Errorf("the key %s of ConfigMap %s/%s is %q, which is not a positive duration; to fix it, run: holt volume trash on",
			keepKey, TrashNamespace, TrashName, setting.Data[keepKey])
	}
	return keep, nil
}
