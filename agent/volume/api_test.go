package volume

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestNoPodGetsAVolumeThatWasLastUsedElsewhere(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"},
		Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound}}
	pv := &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{}},
		ObjectMeta: metav1.ObjectMeta{Name: "v", Annotations: map[string]string{volumedata.LastUsedOnAnnotation: "b"}}}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = pv
		if strings.Contains(r.URL.Path, "persistentvolumeclaims") {
			answer = claim
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // the client reports a broken answer
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	c, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	defer c.Close()

	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop"}}
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "db"}}
	_, err = NewAPI(c, "a", t.TempDir()).Volume(t.Context(), pod, &corev1.Volume{VolumeSource: source})
	if err == nil || !strings.Contains(err.Error(), "last used on node b") {
		t.Errorf("got the error %v", err)
	}
}
