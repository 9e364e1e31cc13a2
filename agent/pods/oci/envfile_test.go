package oci_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// volumeFile is a folder that stands for a volume, with one file.
func volumeFile(t *testing.T, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "env"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// fromFile is what a variable becomes that a file of the volume v is to give.
func fromFile(t *testing.T, dir string, ref corev1.FileKeySelector) (value string, ok bool, err error) {
	t.Helper()
	c := corev1.Container{Env: []corev1.EnvVar{{Name: "X", ValueFrom: &corev1.EnvVarSource{FileKeyRef: &ref}}}}
	env, err := oci.Env(t.Context(), &corev1.Pod{}, &c, oci.Surroundings{Volumes: map[string]string{"v": dir}}, objects{})
	if err != nil {
		return "", false, err
	}
	value, ok = env.Lookup("X")
	return value, ok, nil
}

func TestAFileGivesAVariable(t *testing.T) {
	for content, want := range map[string]string{
		"KEY='value'": "value",
		"# first\n\n \t\nOTHER='x'\r\n \tKEY='a b'  # no\n": "a b",
		"OTHER='\nKEY=no\n'\nKEY='$(X) \\n \"'":             "$(X) \\n \"",
		"KEY='one\n\n  two'#":                               "one\n\n  two",
		"KEY='first'\nKEY='second'\nnot read":               "first",
	} {
		for _, path := range []string{"env", "./env", "/env"} {
			got, _, err := fromFile(t, volumeFile(t, content), corev1.FileKeySelector{VolumeName: "v", Path: path, Key: "KEY"})
			if err != nil || got != want {
				t.Errorf("%q: got %q, %v", content, got, err)
			}
		}
	}
}

func TestAFileThatGivesNoVariable(t *testing.T) {
	yes := true
	for content, want := range map[string]string{
		"": "", "OTHER='x'": "", "KEY= 'x'": "", "KEY=''": "", // an optional variable is left out, as if the key were not there
		"KEY": "line 1", "\nKEY ='x'": "line 2", "='x'": "line 1", "KEY=x": "line 1", "KEY=": "line 1", "KEY=\"x\"": "line 1",
		"KEY='x": "line 1", "KEY='x' y": "line 1", "O='\n'\nKEY='x'y": "line 3",
		"KEY='" + strings.Repeat("x", 1<<17) + "'": "too long",
		strings.Repeat("#\n", 1<<20) + "KEY='x'":   "larger than",
	} {
		ref := corev1.FileKeySelector{VolumeName: "v", Path: "env", Key: "KEY"}
		if _, _, err := fromFile(t, volumeFile(t, content), ref); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %s", content, err, want)
		}
		if _, _, err := fromFile(t, volumeFile(t, content), ref); (problem.Of(err) == problem.EnvKeyMissing) != (want == "") {
			t.Errorf("%.20q: %v has the reason %q", content, err, problem.Of(err))
		}
		ref.Optional = &yes
		if _, ok, err := fromFile(t, volumeFile(t, content), ref); ok || (err != nil) != (want != "") {
			t.Errorf("%.20q: optional and set %v, %v", content, ok, err)
		}
	}
}

func TestWhereAVariablesFileMayBe(t *testing.T) {
	yes := true
	dir := volumeFile(t, "KEY='inside'")
	outside := volumeFile(t, "KEY='stolen'")
	for name, to := range map[string]string{"link": "env", "out": filepath.Join(outside, "env"), "up": "..", "proc": "/proc/self/environ"} {
		if err := os.Symlink(to, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, _, err := fromFile(t, dir, corev1.FileKeySelector{VolumeName: "v", Path: "link", Key: "KEY"}); err != nil || got != "inside" {
		t.Errorf("a link in the volume gives %q, %v", got, err)
	}
	for _, path := range []string{"out", "proc", "up/" + filepath.Base(dir) + "/env", "../" + filepath.Base(dir) + "/env", "pipe", "."} {
		if got, _, err := fromFile(t, dir, corev1.FileKeySelector{VolumeName: "v", Path: path, Key: "KEY", Optional: &yes}); err == nil {
			t.Errorf("%s gives %q", path, got)
		}
	}
	gone := corev1.FileKeySelector{VolumeName: "v", Path: "gone", Key: "KEY"}
	if _, _, err := fromFile(t, dir, gone); err == nil {
		t.Error("a file that is not there is no error")
	}
	gone.Optional = &yes
	if _, ok, err := fromFile(t, dir, gone); ok || err != nil {
		t.Errorf("an optional file that is not there: set %v, %v", ok, err)
	}
	gone.VolumeName = "none"
	if _, _, err := fromFile(t, dir, gone); err == nil {
		t.Error("a volume that is not there is no error")
	}
}
