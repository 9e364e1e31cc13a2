package compose

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/server/kinds"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func save(t testing.TB, dir, name, text string) {
	t.Helper()
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") {
		mode = 0o775
	}
	name = filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(name, []byte(text), mode))
	must(t, os.Chmod(name, mode))
}

// shop makes a project's folder from an archive, whose first part is compose.yaml.
func shop(t testing.TB, archive string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "shop")
	for _, f := range txtar.Parse([]byte("-- compose.yaml --\n" + archive)).Files {
		save(t, dir, f.Name, string(f.Data))
	}
	return dir
}

func allowAll([]string) error { return nil }

func load(t *testing.T, o Options) *Project {
	t.Helper()
	o.Allow = allowAll
	p, err := Load(t.Context(), o)
	must(t, err)
	return p
}

// objects prints one line for each object: its stage, kind, name, and its JSON without quotes. Each object must pass the server's validation.
func objects(t *testing.T, p *Project) string {
	t.Helper()
	images := map[string]string{}
	for _, b := range p.Builds {
		images[b.Service] = "built/" + b.Name
	}
	stages, err := p.Stages(images)
	must(t, err)
	var out strings.Builder
	for i, stage := range stages {
		for _, u := range stage {
			validate(t, u)
			out.WriteString(compact(t, i) + " " + u.GetKind() + " " + u.GetName() + " " + compact(t, u) + "\n")
		}
	}
	return out.String()
}

func compact(t *testing.T, value any) string {
	data, err := json.Marshal(value)
	must(t, err)
	return strings.ReplaceAll(string(data), `"`, "")
}

var registry = kinds.Builtin()

func validate(t *testing.T, u *unstructured.Unstructured) {
	t.Helper()
	kind := registry.ByKind(u.GroupVersionKind())
	o := kind.New()
	must(t, runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(u.Object, o, true))
	o.SetUID("1")
	if kind.Default != nil {
		kind.Default(o)
	}
	if kind.Prepare != nil {
		kind.Prepare(o, nil)
	}
	problems := validation.IsDNS1123Subdomain(u.GetName())
	if kind.ValidateName != nil {
		problems = kind.ValidateName(u.GetName(), false)
	}
	if kind.Warnings != nil {
		problems = append(problems, kind.Warnings(o)...)
	}
	errs := kind.Validate(o)
	if kind.ValidateCreate != nil {
		errs = append(errs, kind.ValidateCreate(o)...)
	}
	if len(errs)+len(problems) > 0 {
		t.Errorf("%s %s: %v %v", u.GetKind(), u.GetName(), errs, problems)
	}
}

// expect checks that a line of got has each line of want, in which "..." stands for any text. A leading "! " inverts the check.
func expect(t *testing.T, got, want string) {
	t.Helper()
	for line := range strings.Lines(want) {
		text, absent := strings.CutPrefix(strings.TrimSpace(line), "! ")
		if regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(text), `\.\.\.`, ".*")).MatchString(got) == absent {
			t.Errorf("want %s", strings.TrimSpace(line))
		}
	}
	if t.Failed() {
		t.Logf("got:\n%s", got)
	}
}
