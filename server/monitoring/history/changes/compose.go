package changes

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/json"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
)

// v0.4.0 put the values of variables into the commands and annotations of a Compose service, and into its project's saved releases.
// The first deploy after an upgrade would record them once more, and the records that v0.4.0 wrote have them too.

// deployManager is the field manager of holt deploy.
const deployManager = "holt-deploy"

func isComposeService(v fsm.Value) bool { return v.GetAnnotations()[composepod.StageAnnotation] != "" }

// isBinaryData matches the binary entries of a ConfigMap. Nobody can read their differences, and a project's saved releases are one.
func isBinaryData(path string) bool { return strings.HasPrefix(path, "binaryData") }

// hide removes the values of the fields whose paths match, and reports whether there were any.
func hide(fields []holtapi.ChangedField, matches func(path string) bool) (found bool) {
	for i, f := range fields {
		if matches(f.Path) {
			fields[i] = f.WithoutValues()
			found = true
		}
	}
	return found
}

// hiddenPaths returns the function for hide that applies to a record that was read, or nil. If a workload has been deleted, only
// the record's author tells that it may have been a Compose service.
func (r *record) hiddenPaths(view fsm.View, key fsm.Key) func(path string) bool {
	switch r.Resource {
	case "configmaps":
		return isBinaryData
	case "deployments.apps", "daemonsets.apps":
		live, exists := view.Get(key)
		if exists && isComposeService(live.Value) || !exists && r.Author == deployManager {
			return composepod.MayHoldVariable
		}
	}
	return nil
}

// hideStoredVariables hides the values in a record that was read, and describes it again.
func (r *record) hideStoredVariables(view fsm.View) {
	key := fsm.Key{Resource: r.Resource, Namespace: r.Namespace, Name: r.Name}
	matches := r.hiddenPaths(view, key)
	if r.diff == "" || matches == nil {
		return
	}
	var fields []holtapi.ChangedField
	_ = json.Unmarshal([]byte(r.diff), &fields) // encodeFields wrote it
	if hide(fields, matches) {
		_, r.Summary = summarize(key, fields)
		r.diff = encodeFields(fields)
	}
}
