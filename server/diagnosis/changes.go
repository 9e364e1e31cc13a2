package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
)

const (
	// changeWindow is how long before a problem an edit may have caused it. The edit of a Secret or a ConfigMap gets
	// configWindow, because it may take effect only at the next restart.
	changeWindow = 15 * time.Minute
	configWindow = 6 * time.Hour
	// onsetSlack is how much earlier than its real start a symptom may seem to begin, because traffic is sampled.
	onsetSlack = time.Minute
	// changeCluster is how much older than the latest change another one may be to be shown with it.
	changeCluster = 2 * time.Minute
	// maxRestartDelay is the longest backoff between two starts of a container.
	maxRestartDelay = 5 * time.Minute
)

// changesBefore returns the edits that may have caused a finding, newest first.
func (v visit) changesBefore(o *fsm.Object, f holtapi.Finding) (all []holtapi.RecentChange) {
	if v.Observed == nil {
		return nil
	}
	onset := v.onset(o, f)
	for _, key := range v.influences(o, f) {
		window := changeWindow
		if key.Resource == "secrets" || key.Resource == "configmaps" {
			window = configWindow
		}
		edit, found := lastEdit(v.Observed.Edits(key), key)
		cameLater := !f.Since.IsZero() && edit.Time.Sub(f.Since) > onsetSlack
		if found && !cameLater && onset.Sub(edit.Time) < window && v.mayQuietly("get", key) {
			all = append(all, holtapi.RecentChange{Object: Label(key), Time: edit.Time.UTC().Truncate(time.Second), Rollout: edit.Rollout,
				Summary: plaintext.ShortLine(edit.Summary, holtapi.MaxDiagnosisText), User: plaintext.ShortLine(edit.User, holtapi.MaxDiagnosisText)})
		}
	}
	slices.SortFunc(all, func(a, b holtapi.RecentChange) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Object, b.Object))
	})
	all = slices.Compact(all)
	for i := range all {
		if i == holtapi.MaxRecentChanges || all[0].Time.Sub(all[i].Time) > changeCluster {
			return all[:i]
		}
		// Undoing an earlier rollout would not revert the latest change.
		all[i].Rollout = all[i].Rollout && i == 0
	}
	return all
}

// lastEdit returns the latest edit that could break something. A restart only brings out an earlier change, and an object
// that was created along with its app has never been any different. A new NetworkPolicy, however, affects running pods.
func lastEdit(edits []observed.Edit, key fsm.Key) (edit observed.Edit, found bool) {
	for i, edit := range slices.Backward(edits) {
		isOriginal := edit.Created && i == 0 && key.Resource != policies
		if !edit.Restart && !isOriginal {
			return edit, true
		}
	}
	return edit, false
}

// onset estimates the earliest time at which a finding may have begun.
func (v visit) onset(o *fsm.Object, f holtapi.Finding) time.Time {
	if !f.Since.IsZero() {
		return f.Since
	}
	onset := v.Now
	for _, pod := range apps.Pods(v.View, o) {
		if apps.PodStatusOf(v.View, pod, v.Now).State == apps.Ready || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		began := pod.CreationTimestamp.Time
		if ready := podutil.Condition(pod, corev1.PodReady); ready != nil {
			// Each restart renews the condition, so go back by the time that the restarts may have taken.
			estimate := ready.LastTransitionTime.Add(-time.Duration(restartCount(pod)) * maxRestartDelay)
			if estimate.After(began) {
				began = estimate
			}
		}
		onset = apps.Earlier(onset, began)
	}
	return onset
}

func restartCount(pod *corev1.Pod) (count int32) {
	for _, s := range containers(pod) {
		count = max(count, s.RestartCount)
	}
	return count
}

// influences returns the objects whose edits can break the examined one.
func (v visit) influences(o *fsm.Object, f holtapi.Finding) []fsm.Key {
	keys := []fsm.Key{o.Key}
	keys = append(keys, *v.failing...)
	for _, link := range f.Chain {
		word, name, _ := strings.Cut(link, "/")
		if kind, ok := holtapi.DiagnosedKindNamed(word); ok {
			keys = append(keys, v.keyOf(kind.Resource, name))
		} else if word == "networkpolicy" {
			keys = append(keys, v.keyOf(policies, name))
		}
	}
	app := o
	if key, ok := apps.Parse(f.App); ok {
		app, _ = v.View.Get(key)
	} else if apps.ID(o.Key) != "" {
		app, _ = v.View.Get(apps.Of(v.View, o))
	}
	if app == nil || apps.ID(app.Key) == "" {
		return keys
	}
	keys = append(keys, app.Key)
	template := apps.Template(app.Value)
	keys = append(keys, fsm.Key{Resource: "serviceaccounts", Namespace: app.Namespace, Name: cmp.Or(template.Spec.ServiceAccountName, "default")})
	for _, resource := range []string{"secrets", "configmaps"} {
		for _, name := range podrules.References(&corev1.Pod{Spec: template.Spec}, resource) {
			keys = append(keys, fsm.Key{Resource: resource, Namespace: app.Namespace, Name: name})
		}
	}
	for _, related := range v.d.Findings {
		for _, resource := range related.EditsOf {
			keys = append(keys, v.Observed.Edited(resource, app.Namespace)...)
		}
	}
	if f.Unexplained != "" || len(*v.failing) > 0 && !f.Since.IsZero() { // the program or its clients may no longer get through
		keys = append(keys, v.Observed.Edited(policies, app.Namespace)...)
	}
	return slices.DeleteFunc(keys, func(key fsm.Key) bool { return v.isPolicyOfOthers(key, template.Labels) })
}

// isPolicyOfOthers reports whether the key is that of a NetworkPolicy which does not select the labels. A deleted policy may have.
func (v visit) isPolicyOfOthers(key fsm.Key, podLabels labels.Set) bool {
	o, exists := v.View.Get(key)
	if !exists || key.Resource != policies {
		return false
	}
	selector, err := metav1.LabelSelectorAsSelector(&o.Value.(*networkingv1.NetworkPolicy).Spec.PodSelector)
	return err == nil && !selector.Matches(podLabels)
}

// lastEditOf returns when an object of one of the resources was last edited in a namespace, or the zero time.
func (v visit) lastEditOf(namespace string, resources ...string) (last time.Time) {
	for _, resource := range resources {
		for _, key := range v.Observed.Edited(resource, namespace) {
			for _, edit := range v.Observed.Edits(key) {
				if edit.Time.After(last) && v.mayQuietly("get", key) {
					last = edit.Time
				}
			}
		}
	}
	return last
}
