package customresources

import (
	"fmt"

	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/kinds/crdspec"
)

// props decodes the schema of the version at an index, without its descriptions.
func (r *resource) props(index int) (*crdspec.Props, error) {
	d, err := kinds.WholeDefinition(r.definition.Load())
	if err != nil {
		return nil, err
	}
	s := d.Spec.Versions[index].Schema
	if s == nil || s.OpenAPIV3Schema == nil {
		return nil, fmt.Errorf("version %s of %s has no schema", d.Spec.Versions[index].Name, d.Name)
	}
	props, err := crdspec.Convert(s.OpenAPIV3Schema)
	if err != nil {
		return nil, err
	}
	dropDescriptions(props)
	return props, nil
}

func dropDescriptions(s *crdspec.Props) {
	if s == nil {
		return
	}
	s.Description = ""
	for name, child := range s.Properties {
		dropDescriptions(&child)
		s.Properties[name] = child
	}
	if s.Items != nil {
		dropDescriptions(s.Items.Schema)
	}
	if s.AdditionalProperties != nil {
		dropDescriptions(s.AdditionalProperties.Schema)
	}
}

func (r *resource) structural(index int) (*structural.Structural, error) {
	props, err := r.props(index)
	if err != nil {
		return nil, err
	}
	s, err := structural.NewStructural(props)
	if err != nil {
		return nil, err
	}
	return s, defaulting.PruneDefaults(s)
}

// prune removes unknown fields and forbidden nulls. It fails if an embedded resource has malformed metadata.
func (v *version) prune(o *kinds.CustomObject) (unknown []string, err error) {
	s, err := v.schema()
	if err != nil {
		return nil, err
	}
	content := o.Edit()
	unknown = pruning.PruneWithOptions(content, s, true, structural.UnknownFieldPathOptions{TrackUnknownFieldPaths: true})
	defaulting.PruneNonNullableNullsWithoutDefaults(content, s)
	malformed, inMeta := objectmeta.CoerceWithOptions(nil, content, s, false, objectmeta.CoerceOptions{ReturnUnknownFieldPaths: true})
	if malformed != nil {
		return nil, malformed
	}
	o.PrunedBy = v.id
	return append(unknown, inMeta...), nil
}

// normalize prunes and defaults an object. Malformed metadata stays, for validation to report.
func (v *version) normalize(o *kinds.CustomObject) error {
	s, err := v.schema()
	if err != nil {
		return err
	}
	if o.PrunedBy != v.id {
		// The schema has loaded, so prune can only fail on malformed metadata.
		_, _ = v.prune(o)
	}
	defaulting.Default(o.Edit(), s)
	o.PrunedBy = v.id
	o.DefaultedBy = v.id
	return nil
}

// setDefaults leaves stored content alone, so a controller's change of metadata needs no schema.
func (v *version) setDefaults(obj fsm.Value) {
	if o := obj.(*kinds.CustomObject); o.Edited() {
		_ = v.of(o).normalize(o) // validation reports a schema that cannot be read
	}
}

// prepare keeps the status if it is a subresource. The generation counts every other change outside the metadata.
func (v *version) prepare(obj, before fsm.Value) {
	o := obj.(*kinds.CustomObject)
	old, update := before.(*kinds.CustomObject)
	if !update {
		old = &kinds.CustomObject{}
	}
	if v.of(o).hasStatus && (o.Edited() || !o.SameContent(old)) {
		copyStatus(o, old)
	}
	o.Generation = old.Generation
	if !update || !o.SameContent(old) {
		o.Generation++
	}
}

func copyStatus(to, from *kinds.CustomObject) {
	if status, ok := from.Content()["status"]; ok {
		to.Edit()["status"] = status
	} else if _, ok := to.Content()["status"]; ok {
		delete(to.Edit(), "status")
	}
}
