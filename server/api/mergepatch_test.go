package api

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
)

func FuzzMergePatchAgreesWithLibrary(f *testing.F) {
	const object = `{"a":{"b":"c\\\"},","n":null},"l":[{"x":1},[]],"é":{},"z":1e400}`
	for _, patch := range []string{
		`{}`, `null`, `{"a":`, ` { "a" : { "b" : null , "c" : [ 1 , 2 ] } } `, `{"a":{"n":{"x":null,"y":1}}}`, `{"a":[{"x":null}]}`,
		`{"l":[{"x":null},null,[{"y":null}]]}`, `{"l":{"x":null}}`, `{"\u0061":null,"\u00e9":{"k":""}}`, `{"a":null,"a":{"q":1}}`,
		`{"new":{"a":1,"a":null},"z":12345678901234567890}`, "{\"\xff\":1,\"\xfe\":null}",
	} {
		f.Add([]byte(object), []byte(patch))
	}
	f.Fuzz(func(t *testing.T, object, patch []byte) {
		object, err := json.Marshal(json.RawMessage(object))
		if err != nil || object[0] != '{' || json.Valid(patch) && checkIsObject(patch) != nil {
			return
		}
		got, err := mergePatch(object, patch)
		want, wantErr := jsonpatch.MergePatch(object, patch)
		if err != wantErr || err == nil && !reflect.DeepEqual(parsedJSON(t, got), parsedJSON(t, want)) {
			t.Errorf("got %s, %v; want %s, %v", got, err, want, wantErr)
		}
	})
}

func parsedJSON(t *testing.T, data []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err := d.Decode(&v); err != nil || !json.Valid(data) {
		t.Fatalf("%s is no JSON: %v", data, err)
	}
	return v
}
