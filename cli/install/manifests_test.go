package install

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/internal/testkit"
)

const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\n"

// folder writes pairs of a name and a content.
func folder(t *testing.T, pairs ...string) []string {
	dir := t.TempDir()
	all := fstest.MapFS{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1])}
	}
	testkit.Must(t, os.CopyFS(dir, all))
	return []string{dir}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestMistakesInManifestsNeedNoCluster(t *testing.T) {
	for content, want := range map[string]string{
		configMap + "---\na: [":     ", document 2",
		configMap + "dta: {}":       `: configmap/c: unknown field "dta"`,
		configMap + "data: {a: 1}":  ": configmap/c: json: cannot unmarshal number",
		configMap + "data: {a: b}":  ": configmap/c differs from the object of that name in ",
		"apiVersion: v1\nkind: Pod": `: an object of kind "Pod" has no metadata.name`,

		"apiVersion: v1\nkind: Deployment\nmetadata: {name: d}":                ": deployment/d: there is no kind",
		"apiVersion: networking.k8s.io/v0\nkind: Ingress\nmetadata: {name: i}": ": ingress/i: there is no kind",
		"apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization":     ": this file is for kustomize",
	} {
		_, err := readManifests(folder(t, "a.yaml", configMap, "same.yaml", configMap, "sub/bad.yml", content))
		wantError(t, err, "sub/bad.yml"+want)
	}
	for want, paths := range map[string][]string{
		"has no objects": folder(t, "a.txt", configMap), "no such file": {t.TempDir() + "/absent"}, "specify a directory": {"-"},
	} {
		_, err := readManifests(paths)
		wantError(t, err, want)
	}
}

func TestAnAgentRefusesManifestsBeforeItIsInstalled(t *testing.T) {
	m := newMachine(t)
	fresh := m.files()
	m.join(agentToken)
	m.Apply = folder(t, "a.yaml", configMap)
	_, err := m.Run(t.Context())
	wantError(t, err, "--apply needs a server")
	m.equal(fresh, m.files())
}

func TestABadManifestInstallsNothing(t *testing.T) {
	m := newMachine(t)
	fresh := m.files()
	m.Apply = folder(t, "a.yaml", configMap+"dta: {}")
	_, err := m.Run(t.Context())
	wantError(t, err, "nothing was installed")
	m.equal(fresh, m.files())
}
