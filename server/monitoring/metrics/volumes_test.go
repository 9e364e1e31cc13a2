package metrics_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/metrics"
)

func TestVolumeMetricsFollowTheDisks(t *testing.T) {
	c := ct.New(t)
	node := ct.Node("a", 1, time.Now())
	report := volumedata.Report{Missing: []string{"image", "directory"}, Data: []volumedata.Data{
		{Volume: "unclaimed", Kind: transfer.Directory},
		{Volume: "deleted", Kind: transfer.Directory, Deleted: time.Now()},
	}}
	node.Annotations = map[string]string{volumedata.ReportAnnotation: report.Encode()}
	c.Put(node)
	only := copies.Copy{Node: "a", State: copies.Current}
	c.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "image"}, Spec: copies.Spec{Copies: []copies.Copy{only}}})
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "directory"}}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/directory"}
	c.Put(pv)

	s := metrics.New("v1")
	testkit.Must(t, s.Register(metrics.NewState(c.Store, c.Kinds, member{})))
	wants(t, scrape(t, s), `holt_volumes{health="Healthy"} 0`, `holt_volumes{health="Unavailable"} 1`, `holt_volumes{health="Unknown"} 0`,
		`holt_local_volumes{health="Healthy"} 0`, `holt_local_volumes{health="Unavailable"} 1`,
		`holt_unused_volume_copies{health="Unclaimed"} 1`, `holt_unused_volume_copies{health="Trashed"} 1`)
}

func TestAVolumeWithAnUnfinishedImportIsNotCountedAsHealthy(t *testing.T) {
	c := ct.New(t)
	node := ct.Node("a", 1, time.Now())
	node.Annotations = map[string]string{volumedata.ReportAnnotation: volumedata.Report{}.Encode()}
	c.Put(node)
	for name, mark := range map[string]string{"finished": "", "unfinished": "true"} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
		claim.Annotations = map[string]string{transfer.IncompleteAnnotation: mark}
		c.Put(claim)
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
		pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
		pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/" + name}
		pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: name}
		c.Put(pv)
	}

	s := metrics.New("v1")
	testkit.Must(t, s.Register(metrics.NewState(c.Store, c.Kinds, member{})))
	wants(t, scrape(t, s), `holt_local_volumes{health="Healthy"} 1`, `holt_local_volumes{health="Unavailable"} 1`)
}
