package customresources

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/kube-openapi/pkg/validation/spec"
	kjson "sigs.k8s.io/json"
)

// TestConformsAgreesWithKubernetes tries each type with each keyword on each value, in each kind of container.
func TestConformsAgreesWithKubernetes(t *testing.T) {
	types := strings.Fields(`[] "object" "array","items":{"type":"integer"} "string" "integer" "number" "boolean" ["integer","string"]`)
	keywords := strings.Fields(`"title":"" "nullable":true "enum":["a",1,true,{}] "format":"int32" "format":"int64" "format":"date"
		"minimum":2 "maximum":0 "multipleOf":2 "minLength":2 "maxLength":1 "pattern":"^a" "minItems":1 "maxItems":0 "required":["a"]
		"minProperties":1 "maxProperties":0 "additionalProperties":false "additionalProperties":true "not":{} "anyOf":[{"minLength":2}]`)
	values := strings.Fields(`null true false 1 -2 1.5 4294967296 "" "a" "ä" "bc" "2026-01-02" [] [1] ["a"] [null] {} {"a":1} {"a":null}`)
	containers := map[string]string{
		`{"type":"object","properties":{"x":%s}}`:     `{"x":%s,"y":1}`,
		`{"type":"object","additionalProperties":%s}`: `{"x":%s}`,
		`{"type":"array","items":%s}`:                 `[%s]`,
	}
	decode := func(text string, into any) {
		if err := kjson.UnmarshalCaseSensitivePreserveInts([]byte(text), into); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	for outer, wrap := range containers {
		for i := range len(types) * len(keywords) {
			var s spec.Schema
			text := fmt.Sprintf(outer, `{"type":`+types[i%len(types)]+","+keywords[i/len(types)]+"}")
			decode(text, &s)
			for _, inner := range values {
				var value any
				decode(fmt.Sprintf(wrap, inner), &value)
				if got := conforms(value, &s); got != accepted(value, s) {
					t.Errorf("%s in %s: conforms is %t", inner, text, got)
				}
			}
		}
	}
}
