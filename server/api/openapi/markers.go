package openapi

import (
	_ "embed"
	"encoding/json"
	"sync"

	"k8s.io/kube-openapi/pkg/validation/spec"
)

// markers is what the comments in Kubernetes' source, such as +optional and +listType, say about a type or a field.
// Reflection cannot see comments, so a test copies them to markers.json. Run it with -update after upgrading Kubernetes.
type markers struct {
	// Required is set only if it contradicts the field's JSON tag.
	Required *bool    `json:"required,omitempty"`
	ListType string   `json:"listType,omitempty"`
	ListKeys []string `json:"listKeys,omitempty"`
	MapType  string   `json:"mapType,omitempty"`
	// Enum holds the values of a string type.
	Enum []any `json:"enum,omitempty"`
	// Default appears only in version 3, as in Kubernetes.
	Default json.RawMessage `json:"default,omitempty"`
}

//go:embed markers.json
var markersFile []byte

// allMarkers has the markers of a type under its model name, and those of a field under "model name.JSON name".
var allMarkers = sync.OnceValue(func() map[string]markers {
	var all map[string]markers
	_ = json.Unmarshal(markersFile, &all) // cannot fail, because a test compares the file with what encoding/json writes
	return all
})

// addTopology adds the extensions that say how server-side apply merges a list or a map.
func (m markers) addTopology(to *spec.Schema) {
	if m.ListType != "" {
		to.AddExtension("x-kubernetes-list-type", m.ListType)
	}
	if m.ListKeys != nil {
		to.AddExtension("x-kubernetes-list-map-keys", m.ListKeys)
	}
	if m.MapType != "" {
		to.AddExtension("x-kubernetes-map-type", m.MapType)
	}
}
