package persistentvolume_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestANewPairOfCopiesFollowsTheEncryptionSetting(t *testing.T) {
	const public = "203.0.113."
	const private = "10.0.0."
	for _, test := range []struct {
		setting nodenet.Encryption
		network string
		// kernel and forced list the nodes with WireGuard in their kernels, and with --wireguard.
		kernel, forced string
		// standby is empty if the volume must not be created.
		standby    string
		encryption copies.Encryption
	}{
		{nodenet.EncryptAuto, public, "ad", "", "d", copies.Encrypted},
		{nodenet.EncryptAuto, public, "bcd", "", "", ""},
		{nodenet.EncryptAuto, public, "a", "", "", ""},
		{nodenet.EncryptAuto, public, "", "ac", "c", copies.Unencrypted},
		{nodenet.EncryptNever, public, "", "", "b", copies.Unencrypted},
		{nodenet.EncryptAuto, private, "abcd", "", "b", copies.Unencrypted},
		{nodenet.EncryptAlways, private, "abcd", "", "b", copies.Encrypted},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			f := imageFixture(t, "a", "b", "c", "d")
			f.Put(test.setting.Setting())
			f.Put(safedefaults.Marker())
			for i, name := range []string{"a", "b", "c", "d"} {
				ct.Edit(f.Cluster, name, func(n *corev1.Node) {
					n.Annotations[localvolume.PathAnnotation] = "/data"
					if strings.Contains(test.kernel, name) {
						n.Annotations[nodenet.KernelAnnotation] = "next"
					}
					if strings.Contains(test.forced, name) {
						n.Annotations[nodenet.ForcedAnnotation] = "a key"
					}
				})
				ct.EditStatus(f.Cluster, name, func(n *corev1.Node) {
					n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint(test.network, i+1)}}
				})
			}
			f.Create(imageClass("k", "copies", "2"))
			volume := f.provisioned("c", "1Gi", "k", "a")
			if test.standby == "" {
				f.wantRecords(0)
				if events := fmt.Sprint(f.events()); !strings.Contains(events, "would cross a public network unencrypted") {
					t.Errorf("the Events are %s", events)
				}
				return
			}
			created := ct.Get[*record](f.Cluster, volume)
			if created.Spec.On(test.standby) == nil || created.Encryption() != test.encryption {
				t.Errorf("the copies are %+v, with encryption %q", created.Spec.Copies, created.Encryption())
			}
		})
	}
}
