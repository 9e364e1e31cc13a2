package deploy

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
)

// This file has what holt namespace restore must know about projects, so that they still work after a restore or in a copy.

// IsSettled reports whether a workload is ready, or has run to its end.
func IsSettled(live *unstructured.Unstructured) bool { return rolledOut(live) || hasFinished(live) }

// ReplaceSeenClaims tells a task that the data with which it has run is now in other PVCs. A PVC that is mapped to "" has lost that
// data, so the next deploy runs the task again.
func ReplaceSeenClaims(u *unstructured.Unstructured, successors map[types.UID]types.UID) {
	seen := seenClaims(u)
	if len(seen) == 0 {
		return
	}
	for i, entry := range seen {
		if successor, exists := successors[types.UID(entry)]; exists {
			seen[i] = string(successor)
		}
	}
	seen = slices.DeleteFunc(seen, func(entry string) bool { return entry == "" })
	u.SetAnnotations(labels.Merge(u.GetAnnotations(), labels.Set{seenClaimsAnnotation: strings.Join(seen, ",")}))
}

// Projects maps the IDs of the projects whose records are among some objects to their names.
type Projects map[string]string

// ProjectsOf finds the records among the objects of a namespace.
func ProjectsOf(objects []*unstructured.Unstructured) Projects {
	all := Projects{}
	for _, u := range objects {
		name, hasPrefix := strings.CutPrefix(u.GetName(), manager+"-")
		if id := u.GetLabels()[idLabel]; hasPrefix && id != "" && is(u, apply.ConfigMap) {
			all[id] = name
		}
	}
	return all
}

// IDsIn maps the ID of each project to the one that it has in another namespace.
func (all Projects) IDsIn(namespace string) map[string]string {
	ids := map[string]string{}
	for id, name := range all {
		ids[id] = newRecord(namespace, name).id()
	}
	return ids
}

// Stop changes a saved workload as holt project stop would, and returns the command that starts it. It returns "" if it has left the
// workload alone, because that runs no pods. isHandled is false for the kinds that a project cannot stop.
func (all Projects) Stop(u *unstructured.Unstructured) (start string, isHandled bool) {
	switch {
	case !isStoppable(u):
		return "", false
	case hasFinished(u) || isStopped(u) || isScaledToZero(u) || field[bool](u, "spec.suspend"):
		return "", true
	}
	mergeInto(u.Object, stopPatch(u))
	if project, exists := all[u.GetLabels()[partOfLabel]]; exists {
		return fmt.Sprintf("holt project start --name %s -n %s", project, u.GetNamespace()), true
	}
	content := startPatch(u)
	delete(field[map[string]any](&unstructured.Unstructured{Object: content}, "metadata.annotations"), parkedAnnotation)
	encoded, _ := json.Marshal(content) // it has only maps, strings and numbers
	return fmt.Sprintf("kubectl patch %s -n %s -p '%s'", apply.Name(u), u.GetNamespace(), encoded), true
}

// mergeInto applies a merge patch that removes nothing.
func mergeInto(target, content map[string]any) {
	for name, value := range content {
		part, isMap := value.(map[string]any)
		present, isPresent := target[name].(map[string]any)
		if isMap && isPresent {
			mergeInto(present, part)
		} else {
			target[name] = value
		}
	}
}

// EditForCopy confines a project's record to its own namespace, and notes its origin. It calls edit for each object in a project's saved
// releases, and drops those for which edit returns false. u must still be in its original namespace. Other objects are left alone.
func EditForCopy(u *unstructured.Unstructured, edit func(*unstructured.Unstructured) bool) error {
	if !is(u, apply.ConfigMap) || !strings.HasPrefix(u.GetName(), manager+"-") {
		return nil
	}
	if u.GetLabels()[idLabel] != "" {
		u.SetAnnotations(labels.Merge(u.GetAnnotations(), labels.Set{namespacesAnnotation: ""}))
		return unstructured.SetNestedField(u.Object, cmp.Or(field[string](u, "data.origin"), u.GetNamespace()), "data", "origin")
	}
	packed, isHistory := field[map[string]any](u, "binaryData")[historyKey].(string)
	if !isHistory {
		return nil
	}
	compressed, err := base64.StdEncoding.DecodeString(packed)
	if err != nil {
		return err
	}
	h := &history{namespace: u.GetNamespace(), name: u.GetName()}
	if err := h.unpack(compressed); err != nil {
		return err
	}
	h.Baseline = nil // it describes the original's sites
	for _, r := range h.all() {
		for i, stage := range r.Stages {
			r.Stages[i] = slices.DeleteFunc(stage, func(saved object) bool { return !edit(saved) })
		}
	}
	next, err := h.pack()
	if err != nil {
		return err
	}
	u.Object["binaryData"] = next.Object["binaryData"]
	return nil
}
