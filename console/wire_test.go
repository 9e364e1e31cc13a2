package console_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/detail"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/monitoring/history/series"
)

var rewrite = flag.Bool("rewrite", false, "write src/api/wire.ts")

// messages lists the types that the console sends and receives, apart from those of the Kubernetes API.
var messages = []any{gate.Options{}, gate.Grant{}, summary.Update{}, detail.Detail{}, holtapi.HistoryPage{}, series.Charts{}, holtapi.LogBatch{},
	holtapi.PlanRequest{}, holtapi.PlanReport{}, detail.UsedBy{}, detail.Drain{}, detail.Objects{}}

// renamed gives TypeScript names to the types whose Go names would be ambiguous without their package.
var renamed = map[string]string{"gate.Options": "LoginOptions", "holtapi.Problem": "ReportedProblem",
	"detail.Drain": "DrainPreview", "detail.Objects": "ObjectSurvey"}

// marshaled gives the TypeScript type for each Go type that has its own JSON encoding.
var marshaled = map[string]string{"time.Time": "string", "json.RawMessage": "unknown", "table.Value": "number | null"}

// The console's TypeScript types are generated from the Go types, so type checking catches a key that changed on one side only.
func TestWireTypes(t *testing.T) {
	g := generator{t, map[string]string{}}
	for _, message := range messages {
		g.typeOf(reflect.TypeOf(message))
	}
	text := "// Code generated from the Go types by make console. DO NOT EDIT.\n\nexport const appKinds = ["
	for _, k := range holtapi.AppKinds {
		text += fmt.Sprintf("%q, ", k.Name)
	}
	text += "];\nexport const diagnosedKinds = ["
	for _, k := range holtapi.DiagnosedKinds {
		text += fmt.Sprintf("%q, ", k.Name)
	}
	text += "];\nexport const usedResources = ["
	for _, resource := range detail.UsedResources {
		text += fmt.Sprintf("%q, ", resource)
	}
	text += "];\n" + strings.Join(slices.Sorted(maps.Values(g.interfaces)), "")
	const file = "src/api/wire.ts"
	if *rewrite {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, file) != text {
		t.Errorf("console/%s is out of date: run make console", file)
	}
}

type generator struct {
	t          *testing.T
	interfaces map[string]string
}

func (g generator) typeOf(t reflect.Type) string {
	if known := marshaled[t.String()]; known != "" {
		return known
	}
	switch t.Kind() {
	case reflect.Pointer:
		return g.typeOf(t.Elem()) + " | null"
	case reflect.Slice:
		return "Array<" + g.typeOf(t.Elem()) + ">"
	case reflect.Map:
		return "Record<string, " + g.typeOf(t.Elem()) + ">"
	case reflect.Struct:
		return g.declare(t)
	case reflect.Interface:
		return "unknown"
	case reflect.Bool:
		return "boolean"
	case reflect.String:
		return cmp.Or(g.constants(t), "string")
	}
	return "number"
}

func (g generator) declare(t reflect.Type) string {
	name := cmp.Or(renamed[t.String()], t.Name())
	text := fmt.Sprintf("\n/** %s */\nexport interface %s {\n", t, name)
	for _, field := range reflect.VisibleFields(t) {
		if key, _, optional := strings.Cut(field.Tag.Get("json"), ",omit"); optional {
			text += fmt.Sprintf("  %s?: %s;\n", key, strings.TrimSuffix(g.typeOf(field.Type), " | null"))
		} else if key != "" && key != "-" {
			text += fmt.Sprintf("  %s: %s;\n", key, g.typeOf(field.Type))
		}
	}
	text += "}\n"
	if cmp.Or(g.interfaces[name], text) != text {
		g.t.Errorf("two types have the name %s: add %s to renamed", name, t)
	}
	g.interfaces[name] = text
	return name
}

// constants returns a TypeScript union of the constants declared for t, or "" if t is not one of Holt's own types.
func (g generator) constants(t reflect.Type) string {
	dir, own := strings.CutPrefix(t.PkgPath(), "github.com/holt-project/holt")
	if !own {
		return ""
	}
	var values []string
	files, _ := filepath.Glob(".." + dir + "/*.go") // the pattern is valid
	for _, file := range files {
		for _, match := range regexp.MustCompile(`\w +`+t.Name()+` = ("[^"]*")`).FindAllStringSubmatch(read(g.t, file), -1) {
			values = append(values, match[1])
		}
	}
	return strings.Join(values, " | ")
}
