package compose

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// byName has objects by their kind and name, such as "Secret db".
type byName map[string]*unstructured.Unstructured

func (all byName) add(objects ...*unstructured.Unstructured) {
	for _, u := range objects {
		all[u.GetKind()+" "+u.GetName()] = u
	}
}

func objectsOf(t *testing.T, p *Project) byName {
	stages, err := p.Stages(nil)
	must(t, err)
	all := byName{}
	all.add(slices.Concat(stages...)...)
	return all
}

func decode[T any](t *testing.T, u *unstructured.Unstructured) *T {
	value := new(T)
	must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, value))
	return value
}

func (all byName) template(t *testing.T, name string) *corev1.PodTemplateSpec {
	return &decode[appsv1.Deployment](t, all["Deployment "+name]).Spec.Template
}

// wordsSeen returns the words that a container's programs get, without the copy in its startup probe.
func (all byName) wordsSeen(t *testing.T, c corev1.Container) (seen []string) {
	values := map[string]string{}
	for _, e := range c.Env {
		source := e.ValueFrom.SecretKeyRef
		values["$("+e.Name+")"] = string(decode[corev1.Secret](t, all["Secret "+source.Name]).Data[source.Key])
	}
	c.StartupProbe = nil
	for _, w := range wordsOf(&c) {
		if value, ok := values[*w.field]; ok {
			seen = append(seen, value)
		} else {
			seen = append(seen, w.value())
		}
	}
	return seen
}

func TestVariablesInCommandsStayInTheSecret(t *testing.T) {
	const variables = `
-- .env --
PW=hunter2
TWO="hunter2 'b c'"
ODD='hunter2 "$(PW)" $$'
LINES="hunter2\nb"
EMPTY=
SAME=postgres
-- base.yaml --
services: {base: {command: [run, "${PW}"]}}`
	for _, c := range []struct {
		keys  string
		want  []string
		shown string
	}{
		{`command: [run, "--pw=${PW}", last]`, []string{"run", "--pw=hunter2", "last"}, "args:[run,$(HOLT_ARG_ARGS_1),last]"},
		{`command: "run ${PW:?set it first} 'a b'"`, []string{"run", "hunter2", "a b"}, "args:[run,$(HOLT_ARG_ARGS_1),a b]"},
		{`command: "run ${TWO} last"`, []string{"run", "hunter2", "b c", "last"}, "! b c"},
		{`command: "run ${EMPTY} $PW"`, []string{"run", "hunter2"}, "args:[run,"},
		{`command: ["${ODD}", "${LINES}", "${EMPTY}", ""]`, []string{`hunter2 "$(PW)" $$`, "hunter2\nb", "", ""}, "ARGS_2),]"},
		{`command: [postgres, "${SAME}"]`, []string{"postgres", "postgres"}, "args:[postgres,$(HOLT_ARG_ARGS_1)]"},
		{`command: [$$PW, $$(PW), $$$$, "$$(PW)${PW}"]`, []string{"$PW", "$(PW)", "$$", "$(PW)hunter2"}, "args:[$PW,$$(PW),$$$$,$("},
		{`entrypoint: "", command: [run, "${PW}"]`, []string{"run", "hunter2"}, "command:[run,$(HOLT_ARG_COMMAND_1)]"},
		{`entrypoint: "run ${PW}", working_dir: "/${PW}"`, []string{"run", "hunter2", "/hunter2"}, "! secret-arguments"},
		{`extends: {file: base.yaml, service: base}`, []string{"run", "hunter2"}, "args:[run,"},
		{`healthcheck: {test: "ping ${ODD}"}`, []string{"/bin/sh", "-c", `ping hunter2 "$(PW)" $$`}, "secret-arguments:true...startupProbe...-c,$(HOLT_ARG_HEALTH_2)"},
		{`healthcheck: {test: "ping $$PW"}`, []string{"/bin/sh", "-c", "ping $PW"}, "! secret-arguments"},
		{`healthcheck: {test: [CMD, ping, "${PW}"]}`, []string{"ping", "hunter2"}, "secret-arguments:true...[ping,$("},
		{`post_start: [{command: "a $$$$ ${PW}"}]`, []string{"a", "$$", "hunter2"}, "secret-arguments:true...[a,$$,$("},
		{`pre_stop: [{command: [$$(HOLT_ARG_PRE_STOP_1), "${ODD}"]}]`, []string{"$(HOLT_ARG_PRE_STOP_1)", `hunter2 "$(PW)" $$`}, "secret-arguments:true"},
	} {
		t.Run(c.keys, func(t *testing.T) {
			p := load(t, Options{Dir: shop(t, "services: {a: {image: x, "+c.keys+"}}"+variables)})
			expect(t, objects(t, p), "! hunter2\n"+c.shown)
			all := objectsOf(t, p)
			if got := all.wordsSeen(t, all.template(t, "a").Spec.Containers[0]); !slices.Equal(got, c.want) {
				t.Errorf("the container gets %q, want %q", got, c.want)
			}
		})
	}
}

// printedByV040 returns the objects that v0.4.0 has printed for the project in its directory.
func printedByV040(t *testing.T) (dir string, all byName, read StoredData) {
	dir = filepath.Join("testdata", "v0.4.0")
	all = byName{}
	for _, text := range strings.Split(contentOf(t, filepath.Join(dir, "objects.yaml")), "---\n")[1:] {
		u := &unstructured.Unstructured{}
		must(t, yaml.Unmarshal([]byte(text), u))
		all.add(u)
	}
	return dir, all, func(kind, name string) map[string][]byte {
		switch u := all[kind+" "+name]; {
		case u == nil:
			return nil
		case kind == "Secret":
			return decode[corev1.Secret](t, u).Data
		default:
			return map[string][]byte{"settings": []byte(decode[corev1.ConfigMap](t, u).Data["settings"])}
		}
	}
}

func TestAnUnchangedWorkloadOfV040BecomesThePresentOne(t *testing.T) {
	dir, old, read := printedByV040(t)
	beforeUpgrade := inCluster(dir, Cluster{LacksRules: true})
	beforeUpgrade.EnvFiles = []string{"values"}
	p := load(t, beforeUpgrade)
	present := objectsOf(t, p)
	for name, showsValues := range map[string]bool{"cache": true, "plain": false} {
		template := old.template(t, name)
		if p.MayShowValues(name, template) != showsValues {
			t.Errorf("%s: MayShowValues is not %t", name, showsValues)
		}
		secrets, err := p.MoveValuesToSecrets(name, template, read)
		must(t, err)
		if diff := cmp.Diff(present.template(t, name), template); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
		for _, secret := range secrets {
			if diff := cmp.Diff(present["Secret "+secret.GetName()], secret); diff != "" {
				t.Errorf("%s:\n%s", secret.GetName(), diff)
			}
		}
	}
}

func TestAWorkloadOfV040KeepsItsCommandsAfterItsServiceIsGone(t *testing.T) {
	_, old, read := printedByV040(t)
	p := load(t, Options{Dir: shop(t, "services: {other: {image: x}}")})
	template := old.template(t, "cache")
	template.Annotations["login"] = "ada:hunter2"
	secrets, err := p.MoveValuesToSecrets("cache", template, read)
	must(t, err)
	converted := byName{}
	converted.add(secrets...)
	expect(t, compact(t, template), "! hunter2\nsecretName:settings-\nname:shared\n"+composepod.SecretArgumentsAnnotation)
	want := []string{"serve", "--password", "hunter2$$", "$(date)", "/bin/sh", "-c", "ping hunter2$$", "save", "$$", "hunter2$$", "/home/hunter2$$"}
	if got := converted.wordsSeen(t, template.Spec.Containers[0]); !slices.Equal(got, want) {
		t.Errorf("the container gets %q, want %q", got, want)
	}
}
