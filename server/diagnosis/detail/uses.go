package detail

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
)

// UsedByPath answers a GET with a UsedBy. The parameters resource, namespace and name identify an object, which need not exist.
const UsedByPath = "/holt/v1/console/used-by"

const (
	secrets         = "secrets"
	configMaps      = "configmaps"
	serviceAccounts = "serviceaccounts"
	autoscalers     = holtapi.Autoscalers
	// rootCA is the ConfigMap that admission mounts in every pod.
	rootCA = "kube-root-ca.crt"
	// helmRelease is the annotation with which Helm marks the objects of a release.
	helmRelease = "meta.helm.sh/release-name"
)

// referencedNames returns the sorted names of the objects of a resource that the app's template or its pods mention. The pods
// matter during a rollout, and for the claims of a StatefulSet.
func referencedNames(app *fsm.Object, pods []*corev1.Pod, resource string) []string {
	names := map[string]bool{}
	template := &corev1.Pod{Spec: apps.Template(app.Value).Spec}
	for _, pod := range append([]*corev1.Pod{template}, pods...) {
		var mentioned []string
		switch resource {
		case serviceAccounts:
			mentioned = []string{pod.Spec.ServiceAccountName}
		case volumeutil.Claims:
			mentioned = podrules.VolumeClaims(pod)
		default:
			mentioned = podrules.References(pod, resource)
		}
		for _, name := range mentioned {
			names[name] = true
		}
	}
	delete(names, "")
	return slices.Sorted(maps.Keys(names))
}

// guards reports whether the budget selects the pods of the app's template.
func guards(budget *policyv1.PodDisruptionBudget, app *fsm.Object) bool {
	return pdb.Selector(budget).Matches(labels.Set(apps.Template(app.Value).Labels))
}

// hasClaimTemplate reports whether the app is a StatefulSet that uses the claim for some ordinal, even if it is scaled down now.
func hasClaimTemplate(app *fsm.Object, claim string) bool {
	set, ok := app.Value.(*appsv1.StatefulSet)
	return ok && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(template corev1.PersistentVolumeClaim) bool {
		ordinal, found := strings.CutPrefix(claim, template.Name+"-"+set.Name+"-")
		_, err := strconv.ParseUint(ordinal, 10, 32)
		return found && err == nil
	})
}

// addUses adds the objects that the app uses, apart from its claims, which are Volumes.
func (b *builder) addUses(pods []*corev1.Pod) {
	for _, resource := range []string{configMaps, secrets, serviceAccounts} {
		for _, name := range referencedNames(b.app, pods, resource) {
			if resource != configMaps || name != rootCA {
				b.addUse(b.key(resource, name), "")
			}
		}
	}
	if b.May("list", b.key(autoscalers, "")) {
		for o := range b.View.List(autoscalers, b.app.Namespace) {
			if hpa := o.Value.(*autoscalingv2.HorizontalPodAutoscaler); diagnosis.Scales(hpa, b.app) {
				scaler := Autoscaler{Name: o.Name, Min: ptr.Deref(hpa.Spec.MinReplicas, 1), Max: hpa.Spec.MaxReplicas}
				b.out.Autoscaler = &scaler
				b.addUse(o.Key, fmt.Sprintf("%d to %d replicas", scaler.Min, scaler.Max))
			}
		}
	}
	if b.May("list", b.key(pdb.Resource, "")) {
		for o := range b.View.List(pdb.Resource, b.app.Namespace) {
			if budget := o.Value.(*policyv1.PodDisruptionBudget); guards(budget, b.app) {
				b.addUse(o.Key, fmt.Sprintf("disruptions allowed: %d", pdb.Allowed(budget)))
			}
		}
	}
}

// addUse adds one object. Its name is in the app's spec, but only a user who may read the object learns whether it exists.
func (b *builder) addUse(key fsm.Key, detail string) {
	if len(b.out.Uses) == maxUses {
		return
	}
	use := Use{Object: diagnosis.Label(key), Detail: detail, Readable: b.May("get", key)}
	if use.Readable {
		_, exists := b.View.Get(key)
		use.Missing = !exists
	}
	b.out.Uses = append(b.out.Uses, use)
}

// ServeUsedBy serves UsedByPath. It looks only at the apps and pods that the user may list.
func (h *Handler) ServeUsedBy(w http.ResponseWriter, r *http.Request, user auth.User) {
	h.serveQuery(w, r, user, func(v fsm.View, query url.Values, may rights.May) {
		key := fsm.Key{Resource: query.Get("resource"), Namespace: query.Get("namespace"), Name: query.Get("name")}
		if !slices.Contains(UsedResources, key.Resource) || key.Namespace == "" || key.Name == "" {
			admin.WriteStatus(w, http.StatusBadRequest,
				"the parameters namespace and name are required, and resource must be one of "+strings.Join(UsedResources, ", "))
			return
		}
		admin.WriteJSON(w, http.StatusOK, usedBy(v, key, may))
	})
}

// UsedResources are the resources for which UsedByPath answers.
var UsedResources = []string{configMaps, secrets, volumeutil.Claims, serviceAccounts, autoscalers, pdb.Resource}

func usedBy(v fsm.View, key fsm.Key, may rights.May) UsedBy {
	out := UsedBy{Apps: []string{}}
	for _, kind := range holtapi.AppKinds {
		if !may.List(kind.Resource, key.Namespace) {
			out.Partial = true
			continue
		}
		for app := range v.List(kind.Resource, key.Namespace) {
			if apps.Is(app) && uses(v, app, key, may) {
				out.Apps = append(out.Apps, apps.ID(app.Key))
			}
		}
	}
	return out
}

func uses(v fsm.View, app *fsm.Object, key fsm.Key, may rights.May) bool {
	switch key.Resource {
	case autoscalers:
		o, exists := v.Get(key)
		return exists && may("get", key) && diagnosis.Scales(o.Value.(*autoscalingv2.HorizontalPodAutoscaler), app)
	case pdb.Resource:
		o, exists := v.Get(key)
		return exists && may("get", key) && guards(o.Value.(*policyv1.PodDisruptionBudget), app)
	case volumeutil.Claims:
		if hasClaimTemplate(app, key.Name) {
			return true
		}
	}
	var pods []*corev1.Pod
	if may.List("pods", key.Namespace) {
		pods = apps.Pods(v, app)
	}
	return slices.Contains(referencedNames(app, pods, key.Resource), key.Name)
}
