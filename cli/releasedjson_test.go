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
	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/cli/drill"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/server/backup"
)

// printedAsJSON has the type that each command encodes for -o json.
var printedAsJSON = map[string]reflect.Type{
	"alerts add":       reflect.TypeFor[holtapi.AlertReceiver](),
	"alerts list":      reflect.TypeFor[holtapi.AlertSettings](),
	"alerts test":      reflect.TypeFor[[]holtapi.ReceiverTestResult](),
	"image list":       reflect.TypeFor[[]listedImage](),
	"keys list":        reflect.TypeFor[holtapi.KeyReport](),
	"keys rotate":      reflect.TypeFor[holtapi.KeyRotation](),
	"project status":   reflect.TypeFor[deploy.Status](),
	"push":             reflect.TypeFor[pushedImage](),
	"snapshot list":    reflect.TypeFor[[]backup.Entry](),
	"snapshot restore": reflect.TypeFor[holtapi.RestoreAnswer](),
	"token create":     reflect.TypeFor[createdToken](),
	"version":          reflect.TypeFor[versionInfo](),
	"volume backups":   reflect.TypeFor[[]holtapi.BackedUpClaim](),
	"volume trash":     reflect.TypeFor[volume.Trash](),
	"why":              reflect.TypeFor[holtapi.Diagnosis](),
	"check":            reflect.TypeFor[check.Report](),
	"history":          reflect.TypeFor[holtapi.HistoryPage](),
	"hosts":            reflect.TypeFor[[]localcluster.Host](),
	"member list":      reflect.TypeFor[holtapi.MemberList](),
	"plan":             reflect.TypeFor[holtapi.PlanReport](),
	"snapshot drill":   reflect.TypeFor[drill.Report](),
	"snapshot inspect": reflect.TypeFor[backup.Report](),
	"status":           reflect.TypeFor[holtapi.Overview](),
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
