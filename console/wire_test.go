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
	"github.com/holt-project/holt/server/api/plan"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/detail"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/monitoring/history/changes"
	"github.com/holt-project/holt/server/monitoring/history/logs"
	"github.com/holt-project/holt/server/monitoring/history/series"
)

var rewrite = flag.Bool("rewrite", false, "write src/api/wire.ts")

// messages are what the page sends and reads, besides Kubernetes' own API.
var messages = []any{gate.Options{}, gate.Grant{}, summary.Update{}, detail.Detail{}, changes.Page{}, series.Charts{}, logs.Batch{},
	plan.Request{}, plan.Report{}}

// renamed has the types whose name needs its package.
var renamed = map[string]string{"gate.Options": "LoginOptions", "changes.Page": "Changes", "overview.Problem": "ReportedProblem",
	"plan.Request": "PlanRequest", "plan.Report": "Plan", "plan.Object": "PlannedObject", "plan.Pod": "PlannedPod"}

// marshaled has the types that encode themselves.
var marshaled = map[string]string{"time.Time": "string", "json.RawMessage": "unknown", "table.Value": "number | null"}

// The page's types come from the servers' types, so the type check finds a key that only one side has changed.
func TestWireTypes(t *testing.T) {
	g := generator{t, map[string]string{}}
	for _, message := range messages {
		g.typeOf(reflect.TypeOf(message))
	}
	text := "// Code generated from the Go types by make console. DO NOT EDIT.\n\nexport const appKinds = ["
	for _, k := range apps.Kinds {
		text += fmt.Sprintf("%q, ", k.Name)
	}
	text += "];\nexport const diagnosedKinds = ["
	for _, k := range diagnosis.Kinds {
		text += fmt.Sprintf("%q, ", k.Name)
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

// constants returns the union of the constants of one of Holt's string types.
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
