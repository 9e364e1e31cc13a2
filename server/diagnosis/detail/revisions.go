package detail

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/controllers/history"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/objects/diff"
)

const (
	maxRevisions = 10
	replicaSets  = "replicasets.apps"
)

// revisionResources has the resource that stores the revisions of a workload.
var revisionResources = map[string]string{"deployments.apps": replicaSets, "statefulsets.apps": history.Resource, "daemonsets.apps": history.Resource}

// keptAnnotations are the annotations of a Deployment that kubectl rollout undo does not take from the ReplicaSet.
var keptAnnotations = []string{corev1.LastAppliedConfigAnnotation, appsv1.DeprecatedRollbackTo, revisions.Annotation,
	"deployment.kubernetes.io/revision-history", "deployment.kubernetes.io/desired-replicas", "deployment.kubernetes.io/max-replicas"}

// addRevisions returns the numbers of all revisions by the hashes of their pods.
func (b *builder) addRevisions() map[string]int64 {
	resource := revisionResources[b.app.Resource]
	if resource == "" || !b.lists(resource) {
		return nil
	}
	all := slices.DeleteFunc(apps.Controlled(b.View, b.app), func(o *fsm.Object) bool { return o.Resource != resource })
	slices.SortStableFunc(all, func(x, y *fsm.Object) int { return cmp.Compare(numberOf(y.Value), numberOf(x.Value)) })
	numbers := map[string]int64{}
	for _, o := range all {
		numbers[cmp.Or(hashOf(o.Value), o.Name)] = numberOf(o.Value) // the pods of a StatefulSet have the revision's name
	}
	for _, o := range all[:min(len(all), maxRevisions)] {
		if r, err := revisionOf(b.app.Value, o.Value); err != nil {
			b.out.Diagnosis.Unchecked = append(b.out.Diagnosis.Unchecked, diagnosis.Label(o.Key)+", whose template is missing or invalid")
		} else {
			b.out.Revisions = append(b.out.Revisions, r)
		}
	}
	return numbers
}

func hashOf(obj metav1.Object) string {
	return cmp.Or(obj.GetLabels()[appsv1.DefaultDeploymentUniqueLabelKey], obj.GetLabels()[appsv1.ControllerRevisionHashLabelKey])
}

func numberOf(stored fsm.Value) int64 {
	if r, ok := stored.(*appsv1.ControllerRevision); ok {
		return r.Revision
	}
	n, _ := strconv.ParseInt(stored.GetAnnotations()[revisions.Annotation], 10, 64) // an adopted ReplicaSet has no number
	return n
}

func revisionOf(app, stored fsm.Value) (r Revision, err error) {
	r = Revision{Number: numberOf(stored), Created: stored.GetCreationTimestamp().UTC()}
	var template *corev1.PodTemplateSpec
	switch stored := stored.(type) {
	case *appsv1.ReplicaSet:
		template = stored.Spec.Template.DeepCopy()
		delete(template.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
		if d := app.(*appsv1.Deployment); !d.Spec.Paused {
			r.Patch = undo(d, stored, template)
			r.PatchType = string(types.JSONPatchType)
		}
	case *appsv1.ControllerRevision:
		if template, err = history.Template(stored); err != nil {
			return Revision{}, err
		}
		r.Patch = json.RawMessage(stored.Data.Raw)
		r.PatchType = string(types.StrategicMergePatchType)
	}
	r.Images = summary.Images(template)
	r.Fields, err = templateChanges(apps.Template(app), template)
	if err != nil {
		return Revision{}, err
	}
	if len(r.Fields) == 0 {
		r.Current = true
		r.Patch = nil
		r.PatchType = ""
	}
	return r, nil
}

func undo(d *appsv1.Deployment, to *appsv1.ReplicaSet, template *corev1.PodTemplateSpec) []map[string]any {
	annotations := map[string]string{}
	maps.Copy(annotations, to.Annotations)
	for _, key := range keptAnnotations {
		delete(annotations, key)
		if value, has := d.Annotations[key]; has {
			annotations[key] = value
		}
	}
	return []map[string]any{
		{"op": "replace", "path": "/spec/template", "value": template},
		{"op": "add", "path": "/metadata/annotations", "value": annotations},
	}
}

func templateChanges(from, to *corev1.PodTemplateSpec) ([]holtapi.ChangedField, error) {
	before, err := json.Marshal(map[string]any{"spec": map[string]any{"template": from}})
	if err != nil {
		return nil, err
	}
	after, err := json.Marshal(map[string]any{"spec": map[string]any{"template": to}})
	if err != nil {
		return nil, err
	}
	return diff.Fields(before, after, false)
}
