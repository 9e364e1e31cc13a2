package images

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/contract/cluster/jsonspec"
)

const modelPrefix = "dev.holt.images.v1."

// spec is what differs between the two kinds.
type spec[S any] interface {
	clone() S
	describe() (kind, text string)
}

// Object is a Tag or a Manifest.
type Object[S spec[S]] struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              S `json:"spec"`
}

// List is the API's list of objects.
type List[S spec[S]] struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Object[S] `json:"items"`
}

// DeepCopy returns an object that shares nothing with o.
func (o *Object[S]) DeepCopy() *Object[S] {
	return &Object[S]{TypeMeta: o.TypeMeta, ObjectMeta: *o.ObjectMeta.DeepCopy(), Spec: o.Spec.clone()}
}

// DeepCopyObject implements runtime.Object.
func (o *Object[S]) DeepCopyObject() runtime.Object { return o.DeepCopy() }

// Marshal returns the protobuf form.
func (o *Object[S]) Marshal() ([]byte, error) { return jsonspec.Marshal(&o.ObjectMeta, o.Spec) }

// Size returns the length of the protobuf form.
func (o *Object[S]) Size() int { return jsonspec.Size(&o.ObjectMeta, o.Spec) }

// Unmarshal reads the protobuf form.
func (o *Object[S]) Unmarshal(data []byte) error {
	return jsonspec.Unmarshal(data, &o.ObjectMeta, &o.Spec)
}

// OpenAPIModelName names the type's schema.
func (o Object[S]) OpenAPIModelName() string {
	kind, _ := o.Spec.describe()
	return modelPrefix + kind
}

// SwaggerDoc describes the type and its fields for kubectl explain.
func (o Object[S]) SwaggerDoc() map[string]string {
	_, text := o.Spec.describe()
	return map[string]string{"": text, "metadata": "Standard object's metadata.", "spec": "Only the servers can write this field. To change it, use holt push."}
}

// DeepCopyObject implements runtime.Object.
func (l *List[S]) DeepCopyObject() runtime.Object {
	out := &List[S]{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		out.Items = append(out.Items, *l.Items[i].DeepCopy())
	}
	return out
}

// Unmarshal reads the protobuf form.
func (l *List[S]) Unmarshal(data []byte) error {
	return jsonspec.UnmarshalList(data, &l.ListMeta, &l.Items, (*Object[S]).Unmarshal)
}

// OpenAPIModelName names the type's schema.
func (List[S]) OpenAPIModelName() string { return Object[S]{}.OpenAPIModelName() + "List" }

// SwaggerDoc describes the type and its fields.
func (List[S]) SwaggerDoc() map[string]string {
	return map[string]string{"": "A list of objects.", "metadata": "Standard list metadata.", "items": "The objects."}
}
