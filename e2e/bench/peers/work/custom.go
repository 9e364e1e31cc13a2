package work

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strings"
)

// definitionsInGroup is how many of the numbered definitions share an API group.
const definitionsInGroup = 10

func groupOf(n int64) string { return fmt.Sprintf("g%d.example.com", n/definitionsInGroup) }

// Custom names the objects of the n-th definition.
func Custom(namespace string, n int64) Objects {
	return Objects{Path: fmt.Sprintf("/apis/%s/v1/namespaces/%s/app%ds", groupOf(n), namespace, n), Prefix: "app-"}
}

// ApplyDefinition applies the n-th definition. It has five CEL rules, and the field spec.template with the given schema.
func ApplyDefinition(n int64, template string) Request {
	return Request{Method: http.MethodPatch, Type: "application/apply-patch+yaml", Query: "fieldManager=bench",
		Path: fmt.Sprintf("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/app%ds.%s", n, groupOf(n)),
		Body: fmt.Appendf(nil, `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"app%[1]ds.%[2]s"},`+
			`"spec":{"group":"%[2]s","scope":"Namespaced","names":{"plural":"app%[1]ds","kind":"App%[1]d"},"versions":[{"name":"v1","served":true,`+
			`"storage":true,"subresources":{"status":{}},"schema":{"openAPIV3Schema":{"type":"object","properties":{"status":{"type":"object"},`+
			`"spec":{"type":"object","required":["max","hosts"],"x-kubernetes-validations":[{"rule":"self.min <= self.max"},`+
			`{"rule":"self.tier != 'gold' || self.max > 1"},{"rule":"self.hosts.all(h, h.endsWith('.example.com'))"},`+
			`{"rule":"duration(self.interval) >= duration('1s')"},{"rule":"has(self.template) || self.min == 0"}],"properties":{`+
			`"min":{"type":"integer","default":1},"max":{"type":"integer","maximum":100},"tier":{"type":"string","enum":["gold","basic"]},`+
			`"interval":{"type":"string","default":"30s","pattern":"^[0-9]+[smh]$"},"hosts":{"type":"array","maxItems":16,`+
			`"x-kubernetes-list-type":"set","items":{"type":"string","maxLength":253}},"template":%[3]s}}}}}}]}}`, n, groupOf(n), template)}
}

// CreateCustom makes an object of definition 0, whose template must be a container.
func (o Objects) CreateCustom(n int64) Request {
	return Request{Method: http.MethodPost, Path: o.Path, Type: JSON, Body: fmt.Appendf(nil,
		`{"apiVersion":"g0.example.com/v1","kind":"App0","metadata":{"name":"%s%08d","labels":{"app":"shop"}},"spec":{"max":5,"tier":"gold",`+
			`"hosts":["shop.example.com","www.example.com"],"template":{"name":"web","image":"example.com/shop:1.2.3","args":["--port=8080"],`+
			`"env":[{"name":"MODE","value":"live"},{"name":"TOKEN","valueFrom":{"secretKeyRef":{"name":"shop","key":"token"}}}],`+
			`"ports":[{"name":"http","containerPort":8080}],"resources":{"requests":{"cpu":"100m","memory":"64Mi"}},`+
			`"readinessProbe":{"httpGet":{"path":"/ready","port":"http"}}}}}`, o.Prefix, n)}
}

// SchemaOf returns the schema of a type of k8s.io/api with its descriptions, as operators embed it in their definitions.
func SchemaOf[T any]() string {
	data, _ := json.Marshal(schemaOf(reflect.TypeFor[T]())) // maps and strings
	return string(data)
}

func schemaOf(t reflect.Type) map[string]any {
	switch t.Kind() {
	case reflect.Pointer:
		return schemaOf(t.Elem())
	case reflect.Slice:
		return map[string]any{"type": "array", "items": schemaOf(t.Elem())}
	case reflect.Map:
		return map[string]any{"type": "object", "additionalProperties": schemaOf(t.Elem())}
	case reflect.String:
		return map[string]any{"type": "string"}
	case reflect.Bool:
		return map[string]any{"type": "boolean"}
	case reflect.Int32, reflect.Int64:
		return map[string]any{"type": "integer"}
	}
	documented, ok := reflect.Zero(t).Interface().(interface{ SwaggerDoc() map[string]string })
	if !ok { // a quantity, a port or a time
		return map[string]any{"x-kubernetes-int-or-string": true}
	}
	properties := map[string]any{}
	for f := range t.Fields() {
		s := schemaOf(f.Type)
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			s["description"] = documented.SwaggerDoc()[name]
			properties[name] = s
		} else if inlined, ok := s["properties"].(map[string]any); ok {
			maps.Copy(properties, inlined)
		}
	}
	return map[string]any{"type": "object", "properties": properties}
}
