package compose

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// deployedTemplate is the pod template of a workload in the cluster.
type deployedTemplate struct {
	*corev1.PodTemplateSpec
	created metav1.Time
}

func (c Cluster) templates() (all []deployedTemplate) {
	for _, w := range c.Deployments {
		all = append(all, deployedTemplate{&w.Spec.Template, w.CreationTimestamp})
	}
	for _, w := range c.DaemonSets {
		all = append(all, deployedTemplate{&w.Spec.Template, w.CreationTimestamp})
	}
	for _, w := range c.CronJobs {
		all = append(all, deployedTemplate{&w.Spec.JobTemplate.Spec.Template, w.CreationTimestamp})
	}
	for _, w := range c.Jobs {
		if metav1.GetControllerOfNoCopy(w) == nil { // the Jobs of a CronJob may be older than its template
			all = append(all, deployedTemplate{&w.Spec.Template, w.CreationTimestamp})
		}
	}
	return all
}

// newestPod returns the pod spec of a service's newest workload, or nil if the service is not deployed.
func (c Cluster) newestPod(service string) *corev1.PodSpec {
	own := slices.DeleteFunc(c.templates(), func(t deployedTemplate) bool { return t.Labels[ServiceLabel] != service })
	if len(own) == 0 {
		return nil
	}
	newest := slices.MaxFunc(own, func(a, b deployedTemplate) int { return a.created.Compare(b.created.Time) })
	return &newest.Spec
}

// mountsSecret reports whether any workload has a volume of a Secret.
func (c Cluster) mountsSecret(name string) bool {
	return slices.ContainsFunc(c.templates(), func(t deployedTemplate) bool {
		return slices.ContainsFunc(t.Spec.Volumes, func(v corev1.Volume) bool { return v.Secret != nil && v.Secret.SecretName == name })
	})
}

// storage is what the cluster already has of a project's volumes.
type storage struct {
	// Sources has each PVC's SourceAnnotation, or "", by the PVC's name.
	Sources map[string]string
	// Seeded has the SeedAnnotation of the PVCs that have one.
	Seeded map[string]string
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
	t.storage = storage{Sources: map[string]string{}, Seeded: map[string]string{}, Mounted: map[string][]string{}}
	for _, claim := range t.cluster.Claims {
		t.storage.Sources[claim.Name] = claim.Annotations[SourceAnnotation]
		if seed := claim.Annotations[SeedAnnotation]; seed != "" {
			t.storage.Seeded[claim.Name] = seed
		}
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
