package copies_test

import (
	"bytes"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// Whatever Unmarshal accepts keeps its bytes through another round, also with a field of a later release.
func FuzzUnmarshal(f *testing.F) {
	seed, err := (&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "v"},
		Spec: copies.Spec{Request: 1 << 20, Copies: []copies.Copy{{Node: "a", ID: 1}}, Mirror: &copies.Mirror{Primary: "a"}}}).Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)-1])
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second copies.VolumeCopies
		if first.Unmarshal(data) != nil {
			return
		}
		want, _ := first.Marshal()
		err := second.Unmarshal(append(bytes.Clone(want), "\x18\x01\x22\x01x"...))
		if got, _ := second.Marshal(); err != nil || !bytes.Equal(got, want) || second.Size() != len(want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	})
}
