package compose

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	deployment = "Deployment"
	daemonSet  = "DaemonSet"
	job        = "Job"
	cronJob    = "CronJob"

	// dependenciesAnnotation changes with the dependencies that have restart: true.
	dependenciesAnnotation = "holt.dev/dependencies"
)

// workload is a translated service, which still lacks its image and the names of its Secrets.
type workload struct {
	service, name, kind     string
	node                    string // that its pods are pinned to, if any
	stage                   int
	template                corev1.PodTemplateSpec
	annotations             map[string]string
	builtBy                 string            // the service whose Build makes the image
	mountedBuilds           map[string]string // the same for image volumes, by the image's name in the Compose file
	dependsOn, restartsWith []string          // services
	mustBecomeHealthy       bool              // as in Service
	replicas, deadline      *int32
	surge                   int32 // the pods that start before old pods stop; 0 means no rolling updates
	minReady, retries       int32
	autoscaler              object // may be nil
	schedule, timeZone      string // only for a Job, which then becomes the template of a CronJob
}

func (w *workload) selector() map[string]string { return map[string]string{ServiceLabel: w.name} }

func (w *workload) runsOnce() bool { return w.kind == job && w.schedule == "" }

// complete returns the final template. versions has the hashes of the dependencies' templates.
func (w *workload) complete(images, secrets, versions map[string]string) (corev1.PodTemplateSpec, error) {
	template := *w.template.DeepCopy()
	c := &template.Spec.Containers[0]
	c.Image = cmp.Or(images[w.builtBy], images[w.service], c.Image)
	if c.Image == "" {
		return template, fmt.Errorf("the service %s has no image: build it first", w.service)
	}
	for i := range template.Spec.InitContainers {
		template.Spec.InitContainers[i].Image = c.Image
	}
	for _, e := range c.Env {
		if e.ValueFrom != nil {
			e.ValueFrom.SecretKeyRef.Name = secrets[e.ValueFrom.SecretKeyRef.Name]
		}
	}
	for _, v := range template.Spec.Volumes {
		if v.Secret != nil {
			v.Secret.SecretName = cmp.Or(secrets[v.Secret.SecretName], v.Secret.SecretName)
		}
		if v.Image != nil {
			builder := w.mountedBuilds[v.Image.Reference]
			v.Image.Reference = cmp.Or(images[builder], v.Image.Reference)
		}
	}
	var followed []string
	for _, name := range w.restartsWith {
		followed = append(followed, versions[name])
	}
	if followed != nil {
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, dependenciesAnnotation, hash(nil, followed))
	}
	return template, nil
}

func (w *workload) object(template corev1.PodTemplateSpec, hashSpec func(any) string) object {
	meta := metav1.ObjectMeta{Labels: w.selector(), Annotations: maps.Clone(w.annotations)}
	metav1.SetMetaDataAnnotation(&meta, ValuesInSecretsAnnotation, "true")
	if !w.runsOnce() {
		metav1.SetMetaDataAnnotation(&meta, StageAnnotation, strconv.Itoa(w.stage))
	}
	selector := &metav1.LabelSelector{MatchLabels: w.selector()}
	surge := new(intstr.FromInt32(w.surge))
	zero := new(intstr.FromInt32(0))
	switch w.kind {
	case job:
		spec := batchv1.JobSpec{Template: template, BackoffLimit: &w.retries, Completions: w.replicas, Parallelism: w.replicas}
		if w.schedule != "" {
			scheduled := batchv1.CronJobSpec{Schedule: w.schedule, TimeZone: unlessZero(w.timeZone), ConcurrencyPolicy: batchv1.ForbidConcurrent,
				JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: w.selector()}, Spec: spec}}
			return named(&batchv1.CronJob{ObjectMeta: meta, Spec: scheduled}, "batch/v1", cronJob, w.name)
		}
		return named(&batchv1.Job{ObjectMeta: meta, Spec: spec}, "batch/v1", job, join(w.name, hashSpec(spec)))
	case daemonSet:
		spec := appsv1.DaemonSetSpec{Template: template, Selector: selector, MinReadySeconds: w.minReady}
		if w.surge > 0 {
			spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateDaemonSet{MaxSurge: surge, MaxUnavailable: zero}
		}
		return named(&appsv1.DaemonSet{ObjectMeta: meta, Spec: spec}, "apps/v1", daemonSet, w.name)
	}
	spec := appsv1.DeploymentSpec{Template: template, Selector: selector, MinReadySeconds: w.minReady, Replicas: w.replicas,
		ProgressDeadlineSeconds: w.deadline, Strategy: appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}}
	if w.surge > 0 {
		spec.Strategy = appsv1.DeploymentStrategy{Type: appsv1.RollingUpdateDeploymentStrategyType,
			RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: surge, MaxUnavailable: zero}}
	}
	return named(&appsv1.Deployment{ObjectMeta: meta, Spec: spec}, "apps/v1", deployment, w.name)
}
