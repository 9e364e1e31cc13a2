package overview

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestUnencryptedTrafficIsReported(t *testing.T) {
	c := controllertest.New(t)
	for i, name := range []string{"a", "b"} {
		node := controllertest.Node(name, 10, c.Now)
		node.Annotations = map[string]string{localvolume.PathAnnotation: "/data", nodenet.OfferAnnotation: "a key"}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("203.0.113.", i+1)}}
		c.Put(node)
	}
	record := &copies.VolumeCopies{Spec: copies.Spec{Mirror: &copies.Mirror{Primary: "a"}, Copies: []copies.Copy{{Node: "a"}, {Node: "b"}}}}
	record.Name = "v"
	c.Put(record.DeepCopy())
	want := func(text string) {
		t.Helper()
		var r Result
		checkEncryption(&r, Input{View: c.Store.View()})
		var reasons string
		for _, p := range r.found {
			reasons += p.Reason
		}
		if !strings.Contains(reasons, text) || text == "" && reasons != "" {
			t.Errorf("got %q, want %q", reasons, text)
		}
	}
	want("encryption starts once all machines are upgraded")
	c.Put(safedefaults.Marker())
	want("node a has no WireGuard in its kernel")
	for _, name := range []string{"a", "b"} {
		controllertest.Edit(c, name, func(n *corev1.Node) { n.Annotations[nodenet.KernelAnnotation] = "next" })
	}
	want("")
	record.SetEncryption(copies.SwitchFailed)
	c.Put(record.DeepCopy())
	want(copies.AllowTunnelPorts + ", and try again")
}
