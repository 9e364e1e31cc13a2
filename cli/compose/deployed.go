package compose

import (
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// Cluster is what a translation knows about the cluster and the project's namespace. The zero value is an empty namespace in a
// cluster of this release.
type Cluster struct {
	// LacksRules means that a server or a node is too old for what composepod.RulesSupportAnnotation stands for.
	LacksRules bool

	// The lists leave out the objects that are being deleted.
	Claims      []*corev1.PersistentVolumeClaim
	Services    []*corev1.Service
	Deployments []*appsv1.Deployment
	DaemonSets  []*appsv1.DaemonSet
	Jobs        []*batchv1.Job
	CronJobs    []*batchv1.CronJob
}

// storage is what the cluster already has of a project's volumes.
type storage struct {
	// Sources has each PVC's SourceAnnotation, or "", by the PVC's name.
	Sources map[string]string
	// Mounted has the PVCs of each Deployment.
	Mounted map[string][]string
}

// readCluster finds out what is deployed. An error makes Load fail, because the project could otherwise be cut off from its data.
func (t *translation) readCluster() {
	if t.options.Cluster == nil {
		return
	}
	var err error
	t.cluster, err = t.options.Cluster(t.out.Namespace)
	if err != nil {
		t.rejectAt(position{file: t.main}, "cannot read the project's objects: %v", err)
	}
	t.storage = storage{Sources: map[string]string{}, Mounted: map[string][]string{}}
	for _, claim := range t.cluster.Claims {
		t.storage.Sources[claim.Name] = claim.Annotations[SourceAnnotation]
	}
	for _, d := range t.cluster.Deployments {
		var names []string
		for _, volume := range d.Spec.Template.Spec.Volumes {
			if volume.PersistentVolumeClaim != nil {
				names = append(names, volume.PersistentVolumeClaim.ClaimName)
			}
		}
		t.storage.Mounted[d.Name] = names
	}
}
