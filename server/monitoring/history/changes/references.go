package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
)

// This file describes changes to a pod's references to Secrets, ConfigMaps and volumes. Field by field, a new secretKeyRef
// would read "env PASSWORD set to db-login", as if the history had leaked a value.

// referenceLists are the named lists of a pod whose items may refer to other objects.
var referenceLists = []string{"env", "volumes", "volumeMounts", "imagePullSecrets"}

// listItem is the changed part of one item of a list in referenceLists.
type listItem struct {
	list, name string
	// fields has the changed fields by their paths within the item, such as valueFrom.secretKeyRef.key.
	fields map[string]holtapi.ChangedField
}

// cutListItem splits a path such as spec.volumes[data].secret.secretName after the item. ok is false outside referenceLists.
func cutListItem(path string) (itemPath, list, name, rest string, ok bool) {
	for _, list := range referenceLists {
		_, inList, found := strings.Cut(path, "."+list+"[")
		if !found {
			continue
		}
		if name, rest, found := strings.Cut(inList, "]."); found {
			return strings.TrimSuffix(path, "."+rest), list, name, rest, true
		}
	}
	return "", "", "", "", false
}

// describeReferences returns one phrase for each changed reference, and the fields that these phrases do not cover.
func describeReferences(fields []holtapi.ChangedField) (phrases []string, rest []holtapi.ChangedField) {
	var order []string
	items := map[string]listItem{}
	for _, f := range fields {
		itemPath, list, name, inner, ok := cutListItem(f.Path)
		if !ok {
			continue
		}
		if _, known := items[itemPath]; !known {
			order = append(order, itemPath)
			items[itemPath] = listItem{list: list, name: clip(name, maxValue), fields: map[string]holtapi.ChangedField{}}
		}
		items[itemPath].fields[inner] = f
	}

	described := map[string]bool{}
	for _, itemPath := range order {
		if text := items[itemPath].phrase(); text != "" {
			phrases = append(phrases, text)
			described[itemPath] = true
		}
	}
	for _, f := range fields {
		if strings.HasSuffix(f.Path, "].envFrom") {
			phrases = append(phrases, envFromPhrases(f)...)
		} else if itemPath, _, _, _, _ := cutListItem(f.Path); !described[itemPath] {
			rest = append(rest, f)
		}
	}
	return phrases, rest
}

// phrase returns "" if the item's fields are clear enough by themselves.
func (item listItem) phrase() string {
	name, nameChanged := item.fields["name"]
	added := nameChanged && name.From == nil
	removed := nameChanged && name.To == nil
	switch {
	case item.list == "env":
		return item.envPhrase(removed)
	case item.list == "volumes":
		return item.volumePhrase(added, removed)
	case item.list == "volumeMounts" && added:
		return "volume " + item.name + " mounted at " + item.newValue("mountPath")
	case item.list == "volumeMounts" && removed:
		return "volume " + item.name + " unmounted"
	case item.list == "imagePullSecrets" && added:
		return "image pull Secret " + item.name + " added"
	case item.list == "imagePullSecrets" && removed:
		return "image pull Secret " + item.name + " removed"
	}
	return ""
}

// newValue returns a field's value after the change, or "" if the field is unchanged or gone.
func (item listItem) newValue(path string) string {
	text, _ := item.fields[path].To.(string)
	return clip(text, maxValue)
}

func (item listItem) envPhrase(removed bool) string {
	isReference := false
	for path := range item.fields {
		isReference = isReference || strings.HasPrefix(path, "valueFrom")
	}
	subject := "env " + item.name
	source := item.envSource()
	switch {
	case !isReference:
		return ""
	case removed:
		return subject + " removed"
	case source != "":
		return subject + " now comes from " + source
	case item.newValue("value") != "":
		return subject + " now has a literal value"
	}
	return subject + " changed"
}

// envSource describes the new source of a variable, as far as the changed fields show it.
func (item listItem) envSource() string {
	for _, ref := range []struct{ path, kind string }{{"valueFrom.secretKeyRef", "Secret"}, {"valueFrom.configMapKeyRef", "ConfigMap"}} {
		name := item.newValue(ref.path + ".name")
		key := item.newValue(ref.path + ".key")
		switch {
		case name != "" && key != "":
			return fmt.Sprintf("key %s of %s %s", key, ref.kind, name)
		case name != "":
			return ref.kind + " " + name
		case key != "":
			return fmt.Sprintf("key %s of the same %s", key, ref.kind)
		}
	}
	for _, path := range []string{"valueFrom.fieldRef.fieldPath", "valueFrom.resourceFieldRef.resource"} {
		if field := item.newValue(path); field != "" {
			return "the field " + field
		}
	}
	return ""
}

// volumeSources has the field that names each kind of source of a volume.
var volumeSources = []struct{ path, kind string }{
	{"secret.secretName", "Secret"},
	{"configMap.name", "ConfigMap"},
	{"persistentVolumeClaim.claimName", "PVC"},
	{"hostPath.path", "host path"},
}

func (item listItem) volumePhrase(added, removed bool) string {
	subject := "volume " + item.name
	source := ""
	for _, s := range volumeSources {
		if name := item.newValue(s.path); name != "" {
			source = s.kind + " " + name
		}
	}
	switch {
	case removed:
		return subject + " removed"
	case added && source != "":
		return subject + " added from " + source
	case added:
		return subject + " added"
	case source != "":
		return subject + " now comes from " + source
	}
	return ""
}

// envFromPhrases describes a change of envFrom. Its items have no names, so the whole list is one field.
func envFromPhrases(f holtapi.ChangedField) (phrases []string) {
	before := envFromSources(f.From)
	after := envFromSources(f.To)
	for source := range after {
		if !before[source] {
			phrases = append(phrases, "env from "+source+" added")
		}
	}
	for source := range before {
		if !after[source] {
			phrases = append(phrases, "env from "+source+" removed")
		}
	}
	if len(phrases) == 0 {
		return []string{"envFrom changed"}
	}
	slices.Sort(phrases)
	return phrases
}

func envFromSources(list any) map[string]bool {
	sources := map[string]bool{}
	items, _ := list.([]any)
	for _, item := range items {
		object, _ := item.(map[string]any)
		for field, kind := range map[string]string{"secretRef": "Secret", "configMapRef": "ConfigMap"} {
			ref, _ := object[field].(map[string]any)
			if name, ok := ref["name"].(string); ok {
				sources[kind+" "+clip(name, maxValue)] = true
			}
		}
	}
	return sources
}
