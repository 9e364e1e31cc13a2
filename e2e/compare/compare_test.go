package main

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/kinds"
)

func TestTheManualHasEveryIntendedDifference(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/kubernetes-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	intended, err := readIntended()
	if err != nil || len(intended) == 0 {
		t.Fatal(intended, err)
	}
	for _, i := range intended {
		if i.Manual == "" || len(i.Match) == 0 || !strings.Contains(string(manual), i.Manual) {
			t.Errorf("kubernetes-differences.md lacks %q, or the entry has no patterns", i.Manual)
		}
	}
}

func TestEveryKindHasAnExample(t *testing.T) {
	examples, err := readExamples("examples/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range examples {
		if err := yaml.UnmarshalStrict([]byte(encode(e.object)), e.kind.New()); err != nil {
			t.Errorf("%s %s: %v", e.kind.GVK.Kind, e.name, err)
		}
	}
	for _, k := range kinds.Builtin().Served() {
		if !k.Computed && k.GVR() != copies.Resource && k.GVK.Group != images.Group && !slices.ContainsFunc(examples, func(e example) bool { return e.kind.GVK == k.GVK }) {
			t.Errorf("the folder examples has no %s", k.GVK)
		}
	}
}

func TestCasesReachUnsetFieldsAndFollowTheSeed(t *testing.T) {
	examples, err := readExamples("examples/pods.yaml")
	if err != nil {
		t.Fatal(err)
	}
	mounts := examples[slices.IndexFunc(examples, func(e example) bool { return e.name == "mounts" })]
	cases := func(seed uint64) (all []string) {
		declared := constants{"k8s.io/api/core/v1.RecursiveReadOnlyMode": {"Enabled"}}
		w := &walker{picker: picker{seed, 2, declared}, kind: "Pod", seen: map[string]bool{}}
		s := newSuite(mounts, w.changesOf(mounts))
		for _, r := range slices.Concat(s.creates, s.updates) {
			all = append(all, s.describe(r))
		}
		return all
	}
	first := cases(1)
	for _, want := range []string{
		"create Pod mounts: without spec.containers.0.volumeMounts.0.readOnly",
		`create Pod mounts: spec.containers.0.volumeMounts.1.recursiveReadOnly = "Enabled"`,
		"update Pod mounts: spec.terminationGracePeriodSeconds = -1",
	} {
		if !slices.Contains(first, want) {
			t.Errorf("no case %q", want)
		}
	}
	if !slices.Equal(first, cases(1)) || slices.Equal(first, cases(2)) {
		t.Error("the seed alone must decide the cases")
	}
}

func TestDifferences(t *testing.T) {
	created := func(body string, warnings ...string) answer { return answer{http.StatusCreated, warnings, body} }
	invalid := func(paths ...string) answer {
		var causes []any
		for _, path := range paths {
			causes = append(causes, object{"field": path, "message": `Invalid value: "x"`})
		}
		return answer{Code: http.StatusUnprocessableEntity, Body: encode(object{"details": object{"causes": causes}})}
	}
	for _, test := range []struct {
		holt, kubernetes answer
		want             []string
	}{
		{created(`{"metadata":{"uid":"a"},"rules":[]}`), created(`{"metadata":{"uid":"b"}}`), nil},
		{invalid("spec.a[0].b"), invalid("spec.a.b"), nil},
		{created("{}"), invalid("spec.template.spec.a"), []string{"only Holt accepts: spec.a: Invalid value: _"}},
		{invalid("a"), created("{}"), []string{"only Holt refuses: a: Invalid value: _"}},
		{invalid("a"), invalid("b"), []string{"path: a, in Kubernetes b"}},
		{invalid("a"), invalid("a", "b"), []string{"further error that Holt lacks: b: Invalid value: _"}},
		{invalid("a"), answer{Code: http.StatusForbidden}, []string{"status code: 422, in Kubernetes 403"}},
		{created(`{"a":[{"b":1}]}`), created(`{"a":[{"b":1,"c":false}]}`), []string{"object: a.c"}},
		{created("{}", "a", "b"), created("{}", "b", "c"), []string{"warning that Holt lacks: c", "warning that Holt adds: a"}},
	} {
		var got []string
		for _, d := range differences(request{verb: "create"}, test.holt, test.kubernetes) {
			got = append(got, d.cause)
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%v and %v (-want +got):\n%s", test.holt, test.kubernetes, diff)
		}
	}
}

func TestDocumentsAreComparedFieldByField(t *testing.T) {
	read := func(schema string) facts {
		var document object
		testkit.Must(t, yaml.Unmarshal([]byte("components: {schemas: {Probe: "+schema+"}}"), &document))
		all := facts{}
		all.addDocument(document)
		return all
	}
	ours := read(`{required: [port], properties: {port: {description: a, type: array, items: {type: string}}}}`)
	theirs := read(`{properties: {port: {description: b, type: array, items: {type: integer}}}}`)
	got := placeDifferences(ours["v3 Probe.port"], theirs["v3 Probe.port"])
	want := []difference{{"OpenAPI: another items.type", `"string"`, `"integer"`}, {"OpenAPI: Holt adds required", "true", ""}}
	if !slices.Equal(got, want) {
		t.Errorf("the differences are %q, want %q", got, want)
	}
}
