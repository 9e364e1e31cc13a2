package transfer

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// serviceWithPod returns a Service whose node has one pod, with a claim that names the volume "pv". The volume belongs to the
// claim with the UID "owner", and a request for it is answered with volumeStatus.
func serviceWithPod(t *testing.T, claimUID types.UID, phase corev1.PersistentVolumeClaimPhase, volumeStatus int) *Service {
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "claim"}}
	objects := map[string]any{
		"pods": corev1.PodList{Items: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "pod"},
			Spec: corev1.PodSpec{Volumes: []corev1.Volume{{Name: "data", VolumeSource: source}}}}}},
		"claim": corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{UID: claimUID},
			Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}, Status: corev1.PersistentVolumeClaimStatus{Phase: phase}},
		"pv": corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{UID: "owner"}}},
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := path.Base(r.URL.Path)
		answer := objects[name]
		if name == "pv" && volumeStatus != http.StatusOK {
			w.WriteHeader(volumeStatus)
			answer = metav1.Status{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"},
				Status: metav1.StatusFailure, Code: int32(volumeStatus)}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	return &Service{API: api, Node: "a", PodsDir: t.TempDir()}
}

func TestOnlyTheVolumesOwnClaimBlocksATransfer(t *testing.T) {
	const inUse = "pod ns/pod uses the volume"
	for _, c := range []struct {
		name         string
		claimUID     types.UID
		phase        corev1.PersistentVolumeClaimPhase
		volumeStatus int
		wantError    string
	}{
		{"the volume's claim", "owner", corev1.ClaimBound, http.StatusOK, inUse},
		{"the volume's claim before its status says so", "owner", corev1.ClaimPending, http.StatusOK, inUse},
		{"a foreign claim", "foreign", corev1.ClaimPending, http.StatusOK, ""},
		{"a foreign claim with a wrong status", "foreign", corev1.ClaimBound, http.StatusOK, ""},
		{"a foreign claim, and a volume that the node may not read", "foreign", corev1.ClaimPending, http.StatusForbidden, ""},
		{"a bound claim, and a volume that the node may not read", "owner", corev1.ClaimBound, http.StatusForbidden, inUse},
		{"no PersistentVolume", "foreign", corev1.ClaimPending, http.StatusNotFound, ""},
		{"an unreadable volume", "foreign", corev1.ClaimPending, http.StatusBadRequest, "check which PVC has the volume"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := serviceWithPod(t, c.claimUID, c.phase, c.volumeStatus).checkUnused(t.Context(), "pv", nil)
			if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
				t.Errorf("got %v, want %q", err, c.wantError)
			}
		})
	}
}

func TestAPodsOwnVolumeNamesDoNotBlockATransfer(t *testing.T) {
	for place, blocks := range map[string]bool{
		"volumes/kubernetes.io~empty-dir":    false,
		"volumes/kubernetes.io~secret":       false,
		"volumes/kubernetes.io~local-volume": true,
		"volumes/kubernetes.io~csi":          true,
		"volumeDevices/kubernetes.io~csi":    true,
	} {
		s := &Service{PodsDir: t.TempDir()}
		testkit.Must(t, os.MkdirAll(filepath.Join(s.PodsDir, "pod", place, "pv"), 0o700))
		if got, err := s.mountPoints("pv"); err != nil || (len(got) > 0) != blocks {
			t.Errorf("%s: got %q, %v", place, got, err)
		}
	}
}

func TestAnInlineCSIVolumeDoesNotBlockATransfer(t *testing.T) {
	for _, c := range []struct {
		plugin, record string
		blocks         bool
	}{
		{"kubernetes.io~csi", `{"volumeLifecycleMode":"Ephemeral"}`, false},
		{"kubernetes.io~csi", `{"volumeLifecycleMode":"Persistent"}`, true},
		{"kubernetes.io~csi", `{"volumeLifecycleMode":"Ephem`, true},
		{"kubernetes.io~local-volume", `{"volumeLifecycleMode":"Ephemeral"}`, true},
	} {
		s := &Service{PodsDir: t.TempDir()}
		dir := filepath.Join(s.PodsDir, "pod", "volumes", c.plugin, "pv")
		testkit.Must(t, os.MkdirAll(dir, 0o700))
		testkit.Must(t, os.WriteFile(filepath.Join(dir, "vol_data.json"), []byte(c.record), 0o600))
		if got, err := s.mountPoints("pv"); err != nil || (len(got) > 0) != c.blocks {
			t.Errorf("%s with %s: got %q, %v", c.plugin, c.record, got, err)
		}
	}
}
