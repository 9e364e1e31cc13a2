package server_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/objects/podmove"
)

func TestOnlyANewClusterTurnsRebalancingOn(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	key := podmove.SettingKey
	testkit.Must(t, api(t, c).Delete(t.Context(), configMaps, key.Namespace, key.Name, metav1.DeleteOptions{}))
	stop()
	run(t, c)
	if err := api(t, c).Get(t.Context(), configMaps, key.Namespace, key.Name, &corev1.ConfigMap{}); !apierrors.IsNotFound(err) {
		t.Errorf("reading the setting after a restart: %v", err)
	}
}
