package volume

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

// The command line may not import the leader's provisioner, so this test keeps the two from drifting apart.
func TestAnAdoptedVolumeEqualsAProvisionedOne(t *testing.T) {
	testkit.Slow(t)
	api := startServer(t)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a", Annotations: map[string]string{localvolume.PathAnnotation: "/a"}}}
	testkit.Must(t, api.Create(t.Context(), nodes, node))
	for name, c := range map[string]struct {
		kind, provisioner, fsType string
		mode                      corev1.PersistentVolumeMode
		mountOptions              []string
	}{
		"directory":  {localvolume.Class, localvolume.Provisioner, "", corev1.PersistentVolumeFilesystem, nil},
		"disk image": {copies.SizedClass, copies.Driver, "ext4", corev1.PersistentVolumeFilesystem, []string{"noatime"}},
		"block":      {copies.SizedClass, copies.Driver, "", corev1.PersistentVolumeBlock, []string{"noatime"}},
	} {
		t.Run(name, func(t *testing.T) {
			first := newScene(t, api)
			class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: first.name}, Provisioner: c.provisioner,
				MountOptions: c.mountOptions, VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer)}
			testkit.Must(t, api.Create(t.Context(), storageClasses, class))
			request := func(spec *corev1.PersistentVolumeClaimSpec) {
				spec.StorageClassName = &class.Name
				spec.VolumeMode = &c.mode
				spec.AccessModes[0] = corev1.ReadWriteOncePod
			}

			first.pendingClaim(request)
			claim := first.boundClaim()
			provisioned := "pvc-" + string(claim.UID)
			data := first.data(c.kind)
			if data.Image != nil { // the node has no agent that would offer room, so the test places the disk image
				data.Image.FSType = c.fsType
				only := copies.Copy{Node: "a", ID: 1, State: copies.Current}
				testkit.Must(t, api.Create(t.Context(), copies.Resource, &copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: provisioned},
					Spec: copies.Spec{FSType: c.fsType, Request: dataSize, Copies: []copies.Copy{only}}}))
			}
			testkit.Must(t, first.annotate(first.context(), claim, map[string]any{selectednode.Annotation: "a"}))
			testkit.Await(t, "the leader has provisioned a volume", func() bool { return first.boundClaim().Status.Phase == corev1.ClaimBound })
			want := first.stored(provisioned).pv

			second := newScene(t, api)
			second.pendingClaim(request)
			data.Volume = second.name
			data.Label = volumedata.LabelOf(want)
			second.use(data, "a")
			var namespace corev1.Namespace
			testkit.Must(t, api.Get(t.Context(), namespaces, "", second.name, &namespace))
			want.Annotations[volumedata.NamespaceAnnotation] = string(namespace.UID)
			testkit.Await(t, "the volume names its new namespace", func() bool {
				return second.stored(second.name).pv.Annotations[volumedata.NamespaceAnnotation] == string(namespace.UID)
			})
			got := second.stored(second.name).pv
			delete(got.Annotations, localvolume.MadeAnnotation) // an agent adds it to a provisioned volume

			// Apart from the names, nothing may differ.
			want.Spec.ClaimRef = got.Spec.ClaimRef
			if data.Image == nil {
				want.Spec.Local.Path = "/a/" + second.name
			} else {
				want.Spec.CSI.VolumeHandle = second.name
			}
			for field, pair := range map[string][2]any{
				"spec":        {got.Spec, want.Spec},
				"labels":      {got.Labels, want.Labels},
				"annotations": {got.Annotations, want.Annotations},
				"finalizers":  {got.Finalizers, want.Finalizers},
			} {
				if !equality.Semantic.DeepEqual(pair[0], pair[1]) {
					t.Errorf("%s: adopted %+v, provisioned %+v", field, pair[0], pair[1])
				}
			}
		})
	}
}
