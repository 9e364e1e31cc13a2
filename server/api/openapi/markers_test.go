package openapi

import (
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/kinds"
)

var update = flag.Bool("update", false, "rewrite markers.json from Kubernetes' source")

func TestMarkersAreThoseOfKubernetesSource(t *testing.T) {
	served, err := types(kinds.Builtin())
	testkit.Must(t, err)
	reader := &markerReader{t: t, packages: map[string]*source{}, seen: map[reflect.Type]bool{}, found: map[string]markers{}}
	for root := range served {
		reader.readType(root)
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(reader.found)) {
		encoded, err := json.Marshal(reader.found[name])
		testkit.Must(t, err)
		if string(encoded) != "{}" {
			lines = append(lines, fmt.Sprintf("%q: %s", name, encoded))
		}
	}
	want := "{\n" + strings.Join(lines, ",\n") + "\n}\n"
	if *update {
		testkit.Must(t, os.WriteFile("markers.json", []byte(want), 0o644))
		return
	}
	if diff := cmp.Diff(want, string(markersFile)); diff != "" {
		t.Errorf("markers.json is out of date; run this test with -update:\n%s", diff)
	}
}

// source is what the Go files of one package declare.
type source struct {
	// comments has the markers of each type under its name, and those of each field under "type.field".
	comments map[string]comment
	// constants has the string constants by name, and values has them by the name of their type.
	constants map[string]string
	values    map[string][]string
	// coreValues has the values that a type takes from the core group, as the names of the constants there.
	coreValues map[string][]string
}

// comment has the values of the markers in one comment. A marker such as +optional has an empty value.
type comment map[string][]string

func parseComment(groups ...*ast.CommentGroup) comment {
	parsed := comment{}
	for _, group := range groups {
		for line := range strings.Lines(group.Text()) {
			if marker, ok := strings.CutPrefix(strings.TrimSpace(line), "+"); ok {
				name, value, _ := strings.Cut(marker, "=")
				parsed[name] = append(parsed[name], value)
			}
		}
	}
	return parsed
}

func (c comment) has(name string) bool { return c[name] != nil }

func (c comment) value(name string) string { return strings.Join(c[name], "") }

func readSource(t *testing.T, importPath string) *source {
	dir, err := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", importPath).Output()
	testkit.Must(t, err)
	names, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	testkit.Must(t, err)
	src := &source{comments: map[string]comment{}, constants: map[string]string{}, values: map[string][]string{},
		coreValues: map[string][]string{}}
	for _, name := range names {
		if strings.Contains(filepath.Base(name), "generated") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		testkit.Must(t, err)
		for _, declaration := range file.Decls {
			if general, ok := declaration.(*ast.GenDecl); ok {
				src.addDeclaration(general)
			}
		}
	}
	return src
}

func (src *source) addDeclaration(declaration *ast.GenDecl) {
	for _, spec := range declaration.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			src.comments[spec.Name.Name] = parseComment(declaration.Doc, spec.Doc)
			if structure, ok := spec.Type.(*ast.StructType); ok {
				src.addFields(spec.Name.Name, structure)
			}
		case *ast.ValueSpec:
			if declaration.Tok == token.CONST && len(spec.Values) == 1 {
				src.addConstant(spec)
			}
		}
	}
}

func (src *source) addFields(typeName string, structure *ast.StructType) {
	for _, field := range structure.Fields.List {
		for _, name := range field.Names {
			src.comments[typeName+"."+name.Name] = parseComment(field.Doc)
		}
		if embedded, ok := field.Type.(*ast.SelectorExpr); ok && field.Names == nil {
			src.comments[typeName+"."+embedded.Sel.Name] = parseComment(field.Doc)
		}
	}
}

func (src *source) addConstant(spec *ast.ValueSpec) {
	typeName := fmt.Sprint(spec.Type)
	expression := spec.Values[0]
	if conversion, ok := expression.(*ast.CallExpr); ok {
		typeName = fmt.Sprint(conversion.Fun)
		expression = conversion.Args[0]
	}
	switch expression := expression.(type) {
	case *ast.SelectorExpr:
		src.coreValues[typeName] = append(src.coreValues[typeName], expression.Sel.Name)
	case *ast.BasicLit:
		if value, err := strconv.Unquote(expression.Value); err == nil {
			src.constants[spec.Names[0].Name] = value
			src.values[typeName] = append(src.values[typeName], value)
		}
	}
}

// markerReader follows the fields of types, and collects their markers.
type markerReader struct {
	t        *testing.T
	packages map[string]*source
	seen     map[reflect.Type]bool
	found    map[string]markers
}

func (r *markerReader) sourceOf(t reflect.Type) *source {
	if r.packages[t.PkgPath()] == nil {
		r.packages[t.PkgPath()] = readSource(r.t, t.PkgPath())
	}
	return r.packages[t.PkgPath()]
}

func (r *markerReader) readType(t reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if r.seen[t] || !strings.HasPrefix(t.PkgPath(), "k8s.io/") {
		return
	}
	r.seen[t] = true
	src := r.sourceOf(t)
	own := src.comments[t.Name()]
	found := markers{MapType: own.value("structType")}
	if own.has("enum") || own.has("k8s:enum") {
		values := slices.Clone(src.values[t.Name()])
		for _, name := range src.coreValues[t.Name()] {
			values = append(values, r.sourceOf(reflect.TypeFor[corev1.Pod]()).constants[name])
		}
		slices.Sort(values)
		for _, value := range slices.Compact(values) {
			found.Enum = append(found.Enum, value)
		}
	}
	r.found[modelName(t)] = found
	if t.Kind() != reflect.Struct {
		return
	}
	for field := range t.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "-" || !field.IsExported() {
			continue
		}
		r.readType(field.Type)
		if name != "" {
			r.found[modelName(t)+"."+name] = fieldMarkers(src, src.comments[t.Name()+"."+field.Name], options)
		}
	}
}

func fieldMarkers(src *source, c comment, jsonOptions string) markers {
	found := markers{ListType: c.value("listType"), ListKeys: c["listMapKey"], MapType: c.value("mapType") + c.value("structType")}
	omitsEmpty := strings.Contains(jsonOptions, "omitempty")
	switch {
	case c.has("required") && omitsEmpty:
		found.Required = new(true)
	case c.has("optional") && !omitsEmpty:
		found.Required = new(false)
	}
	value := c.value("default")
	if reference, ok := strings.CutPrefix(value, "ref("); ok {
		value = strconv.Quote(src.constants[strings.TrimSuffix(reference, ")")])
	}
	found.Default = json.RawMessage(value)
	return found
}
