package expression

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/google/cel-go/common/types"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiservercel "k8s.io/apiserver/pkg/cel"
)

// unbounded is the size of a list or map without a limit.
const unbounded = -1

// GoType returns the CEL type of a Go type's JSON form.
func GoType(t reflect.Type) *apiservercel.DeclType { return goType(t, nil) }

func goType(t reflect.Type, parents []reflect.Type) *apiservercel.DeclType {
	switch {
	case t == reflect.TypeFor[metav1.Time](), t == reflect.TypeFor[metav1.MicroTime]():
		return apiservercel.TimestampType
	case t == reflect.TypeFor[[]byte](), reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()), slices.Contains(parents, t):
		return apiservercel.DynType
	}
	switch t.Kind() {
	case reflect.Pointer:
		return goType(t.Elem(), parents)
	case reflect.Bool:
		return apiservercel.BoolType
	case reflect.String:
		return apiservercel.StringType
	case reflect.Int, reflect.Int32, reflect.Int64:
		return apiservercel.IntType
	case reflect.Float64:
		return apiservercel.DoubleType
	case reflect.Slice:
		return apiservercel.NewListType(goType(t.Elem(), parents), unbounded)
	case reflect.Map:
		return apiservercel.NewMapType(apiservercel.StringType, goType(t.Elem(), parents), unbounded)
	case reflect.Struct:
		return structType(t, append(parents, t))
	}
	return apiservercel.DynType
}

func structType(t reflect.Type, parents []reflect.Type) *apiservercel.DeclType {
	fields := map[string]*apiservercel.DeclField{}
	for i := range t.NumField() {
		f := t.Field(i)
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name == "" && f.Anonymous:
			maps.Copy(fields, goType(f.Type, parents).Fields)
		case name != "" && name != "-":
			fields[name] = apiservercel.NewDeclField(name, goType(f.Type, parents), false, nil, nil)
		}
	}
	return apiservercel.NewObjectType("object", fields)
}

// declType is the type of a variable whose expression has the type t. As in Kubernetes, objects become dynamic.
func declType(t *types.Type) *apiservercel.DeclType {
	switch t.Kind() {
	case types.ListKind:
		return apiservercel.NewListType(declType(t.Parameters()[0]), unbounded)
	case types.MapKind:
		return apiservercel.NewMapType(declType(t.Parameters()[0]), declType(t.Parameters()[1]), unbounded)
	}
	for _, scalar := range []*apiservercel.DeclType{apiservercel.BoolType, apiservercel.BytesType, apiservercel.DoubleType,
		apiservercel.DurationType, apiservercel.IntType, apiservercel.NullType, apiservercel.StringType,
		apiservercel.TimestampType, apiservercel.UintType} {
		if scalar.CelType().IsExactType(t) {
			return scalar
		}
	}
	return apiservercel.DynType
}
