package customresources

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/util/jsonpath"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// selectableFields returns a Kind's Fields. A missing field has the empty value.
func selectableFields(selectable []apiextensionsv1.SelectableField) func(fsm.Value) fields.Set {
	return func(obj fsm.Value) fields.Set {
		set := fields.Set{}
		content := obj.(*kinds.CustomObject).Content()
		for _, f := range selectable {
			text := ""
			if value, _, _ := unstructured.NestedFieldNoCopy(content, splitPath(f.JSONPath)...); value != nil {
				text = fmt.Sprint(value)
			}
			set[strings.TrimPrefix(f.JSONPath, ".")] = text
		}
		return set
	}
}

// table returns a Kind's Columns and Row.
func table(columns []apiextensionsv1.CustomResourceColumnDefinition) ([]metav1.TableColumnDefinition, func(fsm.Value, time.Time) []any) {
	docs := metav1.ObjectMeta{}.SwaggerDoc()
	if len(columns) == 0 {
		columns = []apiextensionsv1.CustomResourceColumnDefinition{
			{Name: "Age", Type: "date", Description: docs["creationTimestamp"], JSONPath: ".metadata.creationTimestamp"}}
	}
	headers := []metav1.TableColumnDefinition{{Name: "Name", Type: "string", Format: "name", Description: docs["name"]}}
	for _, c := range columns {
		headers = append(headers, metav1.TableColumnDefinition{Name: c.Name, Type: c.Type, Format: c.Format, Priority: c.Priority,
			Description: cmp.Or(c.Description, "Custom resource definition column (in JSONPath format): "+c.JSONPath)})
	}
	return headers, func(obj fsm.Value, now time.Time) []any {
		row := []any{obj.GetName()}
		object := obj.(*kinds.CustomObject).Map()
		for _, c := range columns {
			row = append(row, cell(c, object, now))
		}
		return row
	}
}

// cell returns the first value at a column's path, or nil if there is no value of the column's type. A path that cannot be
// parsed or evaluated also yields nil, so the cell stays empty.
func cell(c apiextensionsv1.CustomResourceColumnDefinition, object map[string]any, now time.Time) any {
	path := jsonpath.New(c.Name).AllowMissingKeys(true) // it keeps state, so requests cannot share it
	if path.Parse("{"+c.JSONPath+"}") != nil {
		return nil
	}
	found, err := path.FindResults(object)
	if err != nil || len(found) == 0 || len(found[0]) == 0 || found[0][0].Interface() == nil {
		return nil
	}
	value := reflect.ValueOf(found[0][0].Interface())
	numeric := value.CanInt() || value.CanFloat()
	switch {
	case c.Type == "string":
		var text strings.Builder
		if path.PrintResults(&text, []reflect.Value{value}) == nil {
			return text.String()
		}
	case c.Type == "integer" && numeric:
		return value.Convert(reflect.TypeFor[int64]()).Int()
	case c.Type == "number" && numeric:
		return value.Convert(reflect.TypeFor[float64]()).Float()
	case c.Type == "boolean" && value.Kind() == reflect.Bool:
		return value.Bool()
	case c.Type == "date" && value.Kind() == reflect.String:
		then, err := time.Parse(time.RFC3339, value.String())
		if err != nil {
			return "<invalid>"
		}
		return duration.HumanDuration(now.Sub(then))
	}
	return nil
}
