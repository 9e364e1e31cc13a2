package main

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/conversion"
)

func register(s *runtime.Scheme) {
	v1 := schema.GroupVersion{Group: "example.com", Version: "v1"}
	v2 := schema.GroupVersion{Group: "example.com", Version: "v2"}
	s.AddKnownTypeWithName(v1.WithKind("Greeting"), &GreetingV1{})
	s.AddKnownTypes(v2, &Greeting{}, &GreetingList{})
	metav1.AddToGroupVersion(s, v2)
}

// Greeting is version 2, the storage version.
type Greeting struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Salutation string `json:"salutation,omitempty"`
		Recipient  string `json:"recipient,omitempty"`
	} `json:"spec"`
	Status Status `json:"status,omitzero"`
}

// GreetingV1 has other names for the same fields.
type GreetingV1 struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Say string `json:"say,omitempty"`
		To  string `json:"to,omitempty"`
	} `json:"spec"`
	Status Status `json:"status,omitzero"`
}

// Status has the text of the ConfigMap, and the node of the replica that has written it.
type Status struct {
	Text string `json:"text,omitempty"`
	Node string `json:"node,omitempty"`
}

// GreetingList is a list of version 2.
type GreetingList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []Greeting `json:"items"`
}

// Hub marks the version that all conversions pass through.
func (*Greeting) Hub() {}

// ConvertTo implements conversion.Convertible.
func (g *GreetingV1) ConvertTo(hub conversion.Hub) error {
	to := hub.(*Greeting)
	to.ObjectMeta = g.ObjectMeta
	to.Spec.Salutation = g.Spec.Say
	to.Spec.Recipient = g.Spec.To
	to.Status = g.Status
	return nil
}

// ConvertFrom implements conversion.Convertible.
func (g *GreetingV1) ConvertFrom(hub conversion.Hub) error {
	from := hub.(*Greeting)
	g.ObjectMeta = from.ObjectMeta
	g.Spec.Say = from.Spec.Salutation
	g.Spec.To = from.Spec.Recipient
	g.Status = from.Status
	return nil
}

// DeepCopyObject implements runtime.Object.
func (g *Greeting) DeepCopyObject() runtime.Object {
	out := *g
	g.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	return &out
}

// DeepCopyObject implements runtime.Object.
func (g *GreetingV1) DeepCopyObject() runtime.Object {
	out := *g
	g.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	return &out
}

// DeepCopyObject implements runtime.Object.
func (l *GreetingList) DeepCopyObject() runtime.Object {
	out := &GreetingList{l.TypeMeta, *l.ListMeta.DeepCopy(), slices.Clone(l.Items)}
	for i := range l.Items {
		l.Items[i].ObjectMeta.DeepCopyInto(&out.Items[i].ObjectMeta)
	}
	return out
}
