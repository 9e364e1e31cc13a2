//go:build linux

package volume

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/volumearchive"
)

func TestAnArchiveMustMatchTheVolumeMode(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "file"), bytes.Repeat([]byte("x"), 1<<20), 0o600))
	file, err := os.Open(filepath.Join(dir, "file"))
	testkit.Must(t, err)
	defer file.Close()
	var files, image bytes.Buffer
	testkit.Must(t, volumearchive.WriteDir(&files, dir))
	testkit.Must(t, volumearchive.WriteImage(&image, file))

	archives := map[corev1.PersistentVolumeMode][]byte{corev1.PersistentVolumeFilesystem: files.Bytes(), corev1.PersistentVolumeBlock: image.Bytes()}
	for claimMode := range archives {
		claim := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeMode: &claimMode}}
		for archiveMode, archive := range archives {
			whole, err := checkMode(claim, bytes.NewReader(archive))
			if archiveMode != claimMode {
				if err == nil || !strings.Contains(err.Error(), "has volumeMode "+string(claimMode)) {
					t.Errorf("a %s archive for a %s claim: got %v", archiveMode, claimMode, err)
				}
				continue
			}
			testkit.Must(t, err)
			got, err := io.ReadAll(whole)
			if err != nil || !bytes.Equal(got, archive) {
				t.Errorf("%s: got %d of %d bytes, %v", claimMode, len(got), len(archive), err)
			}
		}
	}
}

func TestAnImportChecksTheVolumeModeFirst(t *testing.T) {
	w := newWorld(t, sized())
	image, err := os.Open(string(w.images["b"]))
	testkit.Must(t, err)
	defer image.Close()
	var archive bytes.Buffer
	testkit.Must(t, volumearchive.WriteImage(&archive, image))
	err = w.Import(t.Context(), Import{Namespace: "ns", Claim: "data", Overwrite: true, Archive: &archive})
	w.want(t, err, "has volumeMode Filesystem", "a is Current")
}
