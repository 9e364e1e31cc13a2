package diff

import (
	"fmt"
	"strings"
	"testing"
)

func TestChangedFields(t *testing.T) {
	long := strings.Repeat("k", MaxPath)
	for _, c := range []struct{ before, after, want string }{
		{`{"metadata":{}}`, `{"metadata":{"generation":2,"annotations":{"kubectl.kubernetes.io/last-applied-configuration":"x"}}}`, "[]"},
		{`{"a":[{"name":"x","v":1}]}`, `{"a":[{"name":"x","v":0}]}`, "[{a[x].v 1 0}]"},
		{`{"a":[{"name":"x"},{"name":"y"}]}`, `{"a":[{"name":"y"},{"name":"x"}]}`, "[{a [map[name:x] map[name:y]] [map[name:y] map[name:x]]}]"},
		{`{"a.b":[1]}`, `{"emptyDir":{}}`, `[{emptyDir <nil> map[]} {["a.b"] [1] <nil>}]`},
		{`{}`, `{"` + long + `":{"a":1,"b":2}}`, "[{" + long + " <nil> map[a:1 b:2]}]"},
	} {
		if got, err := Fields([]byte(c.before), []byte(c.after), false); err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("%s to %s: %v, %v", c.before, c.after, got, err)
		}
	}
}
