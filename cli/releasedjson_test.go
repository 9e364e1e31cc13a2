package cli

import (
	"cmp"
	"encoding"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/check"
	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/cli/drill"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/holtapi/historyapi"
	"github.com/holt-project/holt/internal/holtapi/memberapi"
	"github.com/holt-project/holt/internal/holtapi/planapi"
	"github.com/holt-project/holt/internal/holtapi/statusapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/server/backup"
)

// printedAsJSON has the type that each command encodes for -o json.
var printedAsJSON = map[string]reflect.Type{
	"check":            reflect.TypeFor[check.Report](),
	"history":          reflect.TypeFor[historyapi.Page](),
	"hosts":            reflect.TypeFor[[]localcluster.Host](),
	"member list":      reflect.TypeFor[memberapi.MemberList](),
	"plan":             reflect.TypeFor[planapi.Report](),
	"snapshot drill":   reflect.TypeFor[drill.Report](),
	"snapshot inspect": reflect.TypeFor[backup.Report](),
	"status":           reflect.TypeFor[statusapi.Report](),
	"token list":       reflect.TypeFor[[]credentials.TokenInfo](),
	"volume list":      reflect.TypeFor[[]volume.Row](),
}

// TestReleasedJSONKeysStay holds the keys of testdata/released-json.txt. Additions are free.
func TestReleasedJSONKeysStay(t *testing.T) {
	keys := map[string]bool{}
	for command, printed := range printedAsJSON {
		addJSONKeys(keys, command+": ", printed)
	}
	data, err := os.ReadFile("testdata/released-json.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "#") && !keys[line] {
			t.Errorf("holt %s is gone from -o json, or has another type", line)
		}
	}
}

// addJSONKeys adds the path and the type of each value that encoding/json writes for t. The type must not contain itself.
func addJSONKeys(keys map[string]bool, path string, t reflect.Type) {
	switch pointer := reflect.PointerTo(t); {
	case t.Kind() == reflect.Pointer:
		addJSONKeys(keys, path, t.Elem())
	case pointer.Implements(reflect.TypeFor[json.Marshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		keys[path+" "+t.String()] = true
	case t.Kind() == reflect.Slice:
		addJSONKeys(keys, path+"[]", t.Elem())
	case t.Kind() == reflect.Map:
		addJSONKeys(keys, path+".*", t.Elem())
	case t.Kind() == reflect.Struct:
		for field := range t.Fields() {
			switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
			case field.Anonymous && name == "":
				addJSONKeys(keys, path, field.Type)
			case field.IsExported() && name != "-":
				addJSONKeys(keys, path+"."+cmp.Or(name, field.Name), field.Type)
			}
		}
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Float64:
		keys[path+" number"] = true
	default:
		keys[path+" "+t.Kind().String()] = true
	}
}
