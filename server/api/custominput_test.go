package api_test

import (
	"fmt"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/testkit"
)

// manyFields is the schema of an object with n equal fields.
func manyFields(n int, each string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "f%d: %s,", i, each)
	}
	return "{type: object, properties: {" + b.String() + "}}"
}

func TestBadSchemas(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	c := newCustomCluster(t)
	for want, spec := range map[string]string{
		"type: Required value":                  `{type: object, properties: {a: {}}}`,
		"must be empty to be structural":        `{type: object, anyOf: [{type: string}]}`,
		"id is not supported":                   `{type: object, id: "holt:zstd:1"}`,
		"must be of type integer":               `{type: integer, default: x}`,
		"must be a valid regular expression":    `{type: string, pattern: "((a{1000}){1000}){1000}"}`,
		"instructions in its compiled patterns": `{type: string, pattern: "` + strings.Repeat("a{1000}", 1000) + `"}`,
		"steps of matching defaults":            `{type: string, pattern: "(a?){1000}b", default: ` + strings.Repeat("a", 100_000) + `}`,
		"must have a default or be a required":  `{type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [f0], items: ` + manyFields(1, "{type: string}") + `}`,
		"must be atomic":                        `{type: array, x-kubernetes-list-type: set, items: {type: object}}`,
		"compilation failed":                    `{type: object, x-kubernetes-validations: [{rule: self.missing > 1}]}`,
		"must evaluate to a string":             `{type: integer, x-kubernetes-validations: [{rule: self > 1, messageExpression: self}]}`,
		"uncorrelatable":                        `{type: array, items: {type: integer, x-kubernetes-validations: [{rule: self == oldSelf}]}}`,
		"estimated rule cost exceeds budget":    `{type: array, items: {type: string}, x-kubernetes-validations: [{rule: "self.all(a, self.all(b, a == b))"}]}`,
		"more than 2000 validation rules":       manyFields(2001, `{type: integer, x-kubernetes-validations: [{rule: self > 1}]}`),
		"and 9900 more errors":                  manyFields(10_000, "{}"),
	} {
		c.must("POST", crds, widgetDefinition(t, spec), 422).has(t, want)
	}
}

func TestBadDefinitions(t *testing.T) {
	c := newCustomCluster(t)
	good := widgetDefinition(t, widgetSpec)
	for _, tc := range []struct{ from, to, want string }{
		{"example.com", "example.k8s.io", "protected groups must have approval annotation"},
		{"example.com", "example", "at least one dot"},
		{"widgets.example", "other.example", "must be spec.names.plural"},
		{`"storage":true`, `"storage":false`, "exactly one version"},
		{`"versions"`, `"other"`, "exactly one version"},
		{`"schema"`, `"other"`, "openAPIV3Schema: Required value"},
		{`"v2"`, `"v1"`, "unique version names"},
		{".status.size", strings.Repeat(".status", 200), "Too long"},
		{".status.size", ".size", "under .status"},
		{".spec.color", ".spec.parts", "must point to a field of type"},
		{`"scope"`, `"preserveUnknownFields":true,"scope"`, "cannot set to true"},
		{`"scope"`, `"conversion":{"strategy":"Webhook"},"scope"`, "required when strategy is set to Webhook"},
	} {
		c.must("POST", crds, strings.ReplaceAll(good, tc.from, tc.to), 422).has(t, tc.want)
	}
}

func TestDefinitionWithTenThousandFields(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, manyFields(10_000, "{type: string}"))
	c.must("POST", widgets, widget("a", `{"f9999":"x","f10000":"x"}`), 201).has(t, `"spec":{"f9999":"x"}`)
	if size := c.store.Stats().ObjectBytes; size > 400<<10 {
		t.Errorf("the state takes %d bytes", size)
	}
}

func TestExplodingPatterns(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, `{type: object, properties: {nested: {type: string, pattern: "^(a+)+$"}, large: {type: string, pattern: "(a?){1000}b"}}}`)
	long := strings.Repeat("a", 100_000)
	c.must("POST", widgets, widget("a", `{"nested":"`+long+`!"}`), 422).has(t, "should match")
	c.must("POST", widgets, widget("a", `{"large":"`+long+`"}`), 422).has(t, "would take too long")
	c.must("POST", widgets, widget("a", `{"large":"ab"}`), 201)

	c = newWidgetCluster(t, `{type: object, properties: {text: {type: string}}, x-kubernetes-validations: [{rule: "self.text.matches('(a?){1000}b')"}]}`)
	c.must("POST", widgets, widget("a", `{"text":"`+long+`"}`), 422).has(t, "would take too long")
}

func TestExplodingPatternsInLoops(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, manyFields(1, `{type: array, maxItems: 50, items: {type: string, maxLength: 20000},
		x-kubernetes-validations: [{rule: "self.all(x, x.matches('^a|(a?){1000}b'))"}]}`))
	list := func(items, length int) string {
		return widget("a", `{"f0":[`+strings.Repeat(`"`+strings.Repeat("a", length)+`",`, items)+`"a"]}`)
	}
	c.must("POST", widgets, list(1, 20_000), 422).has(t, "matches would exceed")
	c.must("POST", widgets, list(40, 1000), 422).has(t, "cost limit exceeded")
	c.must("POST", widgets, list(40, 100), 201)
}

func TestRuleThatCostsTooMuchAtRunTime(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, manyFields(1, `{type: string, maxLength: 20000, x-kubernetes-validations: [{rule: "self.contains('`+strings.Repeat("a", 10_000)+`')"}]}`))
	c.must("POST", widgets, widget("a", `{"f0":"`+strings.Repeat("a", 20_000)+`"}`), 422).has(t, "cost limit exceeded")
}

// Each of these rules uses most of the cost that Kubernetes allows one rule.
func TestRulesCanUseTheCostThatKubernetesAllows(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, manyFields(2, `{type: array, maxItems: 725, items: {type: integer},
		x-kubernetes-validations: [{rule: "self.all(x, self.all(y, y == x))"}]}`))
	ones := func(items int) string { return "[" + strings.Repeat("1,", items-1) + "1]" }
	c.must("POST", widgets, widget("a", `{"f0":`+ones(725)+`}`), 422).has(t, "call cost exceeds limit")
	c.must("POST", widgets, widget("a", `{"f0":`+ones(400)+`,"f1":`+ones(400)+`}`), 201)
}

// Reading a field has a cost of 1, but takes time for each field of the item's schema.
func TestRuleThatIsSlowerThanItsCost(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, manyFields(1, `{type: array, maxItems: 200, items: `+manyFields(3000, "{type: integer}")+`,
		x-kubernetes-validations: [{rule: "self.all(a, self.all(b, a.f0 == b.f0))"}]}`))
	c.must("POST", widgets, widget("a", `{"f0":[`+strings.Repeat(`{"f0":1},`, 199)+`{"f0":1}]}`), 422).has(t, "rules take too long")
	c.must("POST", widgets, widget("a", `{"f0":[{"f0":1}]}`), 201)
}

func TestDeepNesting(t *testing.T) {
	testkit.WithoutRace(t)
	c := newWidgetCluster(t, widgetSpec)
	nested := func(depth int) string {
		return widget("a", strings.Repeat(`{"free":`, depth)+"1"+strings.Repeat("}", depth))
	}
	c.must("POST", widgets, nested(128), 422).has(t, "levels deep")
	c.must("PUT", widgets+"/a", string(c.must("POST", widgets, nested(127), 201).body), 200)
	c.must("POST", widgets, nested(1000), 400).has(t, "levels deep")
	c.patch("merge-patch+json", widgets+"/a", nested(1000), 400).has(t, "levels deep")
	for _, prefix := range []string{"", "# YAML\n"} {
		c.patch("apply-patch+yaml", widgets+"/a?fieldManager=m", prefix+nested(1000), 400).has(t, "levels deep")
	}

	deep := widgetDefinition(t, strings.Repeat("{not: ", 1000)+"{}"+strings.Repeat("}", 1000))
	c.must("POST", crds, deep, 400).has(t, "levels deep")
	var d apiextensionsv1.CustomResourceDefinition
	answer{body: []byte(deep)}.decode(t, &d)
	raw, err := d.Marshal()
	if err == nil {
		raw, err = (&runtime.Unknown{Raw: raw}).Marshal()
	}
	if err != nil {
		t.Fatal(err)
	}
	c.must("POST", crds, "k8s\x00"+string(raw), 400, "Content-Type", "application/vnd.kubernetes.protobuf").has(t, "levels deep")
}
