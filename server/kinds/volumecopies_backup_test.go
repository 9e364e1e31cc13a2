package kinds_test

import (
	"bytes"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestOnlyABackupMarksReplicatedVolumesAsRestored(t *testing.T) {
	from := ct.New(t)
	from.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "sized"}})
	from.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "replicated"}, Spec: copies.Spec{Mirror: &copies.Mirror{Primary: "a", LossAccepted: true}}})
	snapshot := func(c *ct.Cluster) []byte {
		var b bytes.Buffer
		_, err := c.Store.View().WriteTo(&b)
		testkit.Must(t, err)
		return b.Bytes()
	}
	data := snapshot(from)
	enter := func(c *ct.Cluster, command fsm.Encoder) {
		entry, err := command.Encode()
		testkit.Must(t, err)
		results, err := c.Store.Apply(c.Store.View().Index()+1, entry)
		testkit.Must(t, err)
		testkit.Must(t, results[0].Err)
	}
	want := func(how string, c *ct.Cluster, mirror copies.Mirror) {
		next := ct.New(t) // as a server that starts from a Raft snapshot
		testkit.Must(t, next.Store.Restore(bytes.NewReader(snapshot(c))))
		for _, c := range []*ct.Cluster{c, next} {
			if got := *ct.Get[*copies.VolumeCopies](c, "replicated").Spec.Mirror; got != mirror || ct.Get[*copies.VolumeCopies](c, "sized").Spec.Mirror != nil {
				t.Errorf("%s: %+v", how, got)
			}
		}
	}
	want("without a backup", from, copies.Mirror{Primary: "a", LossAccepted: true})

	small := ct.New(t)
	enter(small, fsm.Stage{ID: "r", Data: data})
	enter(small, fsm.Replace{ID: "r", Size: uint64(len(data))})
	want("staged as bytes", small, copies.Mirror{Primary: "a", Restored: true})

	large := ct.New(t)
	count, err := fsm.SplitSnapshot(bytes.NewReader(data), "r", 1, func(piece fsm.Stage, _ []string) error {
		enter(large, piece)
		return nil
	})
	testkit.Must(t, err)
	enter(large, fsm.Replace{ID: "r", Size: count})
	want("staged as objects", large, copies.Mirror{Primary: "a", Restored: true})
}
