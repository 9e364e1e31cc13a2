package transfer

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

func TestUnreadableWorkDirIsAnError(t *testing.T) {
	s := &Service{Dir: t.TempDir()}
	v := subject{transfer.Directory, "data"}
	if begun, err := s.begunMove(v); begun.ID != "" || err != nil {
		t.Fatalf("before the move: got %+v, %v; want no move", begun, err)
	}
	move := localvolume.Move{ID: "1", From: "a", To: "b"}
	if err := s.beginMove(v, move); err != nil {
		t.Fatal(err)
	}
	if begun, err := s.begunMove(v); begun != move || err != nil {
		t.Fatalf("during the move: got %+v, %v; want %+v", begun, err, move)
	}

	s = &Service{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(s.Dir, WorkDir), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if begun, err := s.begunMove(v); begun.ID != "" || !errors.Is(err, syscall.ENOTDIR) {
		t.Fatalf("with a file in the way: got %+v, %v; want ENOTDIR", begun, err)
	}
}

func TestUnreadablePodDirIsAnError(t *testing.T) {
	s := &Service{PodsDir: t.TempDir()}
	mountPoint := filepath.Join(s.PodsDir, "pod", "volumes", "local", "data")
	for _, dir := range []string{mountPoint, mountPoint + "2"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(s.PodsDir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := s.mountPoints("data"); err != nil || !slices.Equal(got, []string{mountPoint}) {
		t.Fatalf("got %q, %v; want only %s", got, err, mountPoint)
	}

	// Even root cannot read a link that points to itself.
	if err := os.Symlink("loop", filepath.Join(s.PodsDir, "loop")); err != nil {
		t.Fatal(err)
	}
	if got, err := s.mountPoints("data"); !errors.Is(err, syscall.ELOOP) {
		t.Fatalf("with an unreadable directory: got %q, %v; want ELOOP", got, err)
	}
}

func TestAMissingDirectoryIsNotDeclaredLost(t *testing.T) {
	s := &Service{Node: "a", Dir: t.TempDir()}
	var pv corev1.PersistentVolume
	pv.Annotations = map[string]string{
		localvolume.ProvisionedBy:  localvolume.Provisioner,
		localvolume.NodeAnnotation: s.Node,
		localvolume.MadeAnnotation: "true",
	}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: filepath.Join(s.Dir, "data")}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(pv)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	if err != nil {
		t.Fatal(err)
	}
	s.API = api
	_, err = s.ownLocalVolume(t.Context(), "data")
	if err == nil || !strings.Contains(err.Error(), "whether another node has the data") || strings.Contains(err.Error(), "lost") {
		t.Errorf("got %v", err)
	}
}

func TestAPodThatWaitsForAnImportMustBeStoppedFirst(t *testing.T) {
	var claim corev1.PersistentVolumeClaim
	claim.Annotations = map[string]string{transfer.IncompleteAnnotation: "true"}
	err := new(Service).Admit(t.Context(), &claim, &corev1.PersistentVolume{})
	if err == nil || !strings.Contains(err.Error(), "stop this pod first") {
		t.Errorf("got %v", err)
	}
}
