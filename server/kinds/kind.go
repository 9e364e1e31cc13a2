package kinds

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// Kind is the registration of one type of API object.
type Kind struct {
	// GVK is the type on the wire, for example apps/v1 Deployment.
	GVK schema.GroupVersionKind
	// Resource is the plural name in URLs, for example "deployments"; Singular is for kubectl.
	Resource, Singular string
	ShortNames         []string
	Categories         []string
	Namespaced         bool
	// RequiresResourceVersion says that an update must name the resource version that it replaces.
	RequiresResourceVersion bool

	// OrphanByDefault says that the dependents of a deleted object are kept, unless the client or a finalizer asks
	// otherwise.
	OrphanByDefault bool
	// Finalizer, unless empty, is added when an object is first deleted.
	Finalizer string

	// CreateOnUpdate says that updating an object that does not exist creates it.
	CreateOnUpdate bool

	// Version is set if this kind is another API version of a stored kind.
	Version *Version
	// Custom is set if a CustomResourceDefinition defines the kind.
	Custom *Custom

	// ReviewOnly says that the server answers what clients post ("tokenreviews") and stores nothing. Such a kind needs
	// only its names and New.
	ReviewOnly bool
	// Computed says that the objects are read-only and computed on request. Such a kind needs its names, New, NewList,
	// Columns and Row.
	Computed bool

	// New and NewList make empty objects of the Go types.
	New     func() fsm.Value
	NewList func() runtime.Object

	// Default fills in what the user left out. It runs on every object that a client sent; nil does nothing.
	Default func(obj fsm.Value)
	// Restore runs on every decoded object, and puts back the fields that the stored form leaves out. nil does nothing.
	Restore func(obj fsm.Value)
	// Prepare sets the fields that clients may not set. On create, when old is nil, it clears the status and initializes
	// the generation. On update, it keeps the old status and increments the generation if the spec has changed. It runs
	// after Default and before Validate, but not for subresources, whose own functions do this work. nil does nothing.
	Prepare func(obj, old fsm.Value)
	// Validate returns all errors of an object at once; the object's metadata is checked by package writepath.
	Validate func(obj fsm.Value) field.ErrorList
	// ValidateCreate returns errors in addition to those of Validate, for rules that apply only to new objects.
	ValidateCreate func(obj fsm.Value) field.ErrorList
	// ValidateUpdate returns errors in addition to those of Validate, for changes that are not allowed, such as to
	// immutable fields.
	ValidateUpdate func(obj, old fsm.Value) field.ErrorList
	// Warnings returns what is valid but probably a mistake. Clients get it on create, and when the generation changes.
	Warnings func(obj fsm.Value) []string
	// ValidateName returns what is wrong with an object's name. If it is nil, the name must be a DNS subdomain.
	ValidateName func(name string, prefix bool) []string
	// GracePeriod, if set, makes deletion graceful. It returns the object's default grace period in seconds. If runs is
	// false, the object is deleted immediately, whatever the request asks for.
	GracePeriod func(obj fsm.Value) (seconds int64, runs bool)

	// Subresources by name: "status", "scale", "binding", "log", ...
	Subresources map[string]Subresource

	// Fields returns the selectable fields beyond metadata.name and metadata.namespace.
	Fields func(obj fsm.Value) fields.Set
	// Indexes that the store keeps for this kind.
	Indexes map[string]fsm.IndexFunc
	// FromBackup is passed to the store; see fsm.Resource. It may be nil.
	FromBackup func(raw []byte) ([]byte, error)

	// Columns and Row define the table that kubectl prints, including the age. The API adds the name as the first column,
	// unless there already is a column called "Name". Without them, the table shows name and age.
	Columns []metav1.TableColumnDefinition
	Row     func(obj fsm.Value, now time.Time) []any
}

// Subresource is a part of an object with a URL of its own. Either Get/Update work on the stored object, or Connect
// says that the API streams to the object's node.
type Subresource struct {
	// GVK is the type of the body on the wire: the kind's own for "status", autoscaling/v1 Scale for "scale".
	GVK schema.GroupVersionKind
	// New makes an empty body.
	New func() runtime.Object
	// Get derives the body from the stored object. nil forbids get.
	Get func(obj fsm.Value) (runtime.Object, error)
	// Update changes obj, a copy of the stored object, as body asks. nil forbids update and patch.
	Update func(obj fsm.Value, body runtime.Object) field.ErrorList
	// Validate, unless nil, checks the updated object after mutating admission.
	Validate func(obj, old fsm.Value) field.ErrorList
	// Meta runs before Update, and copies the metadata that clients may change from the body to obj. nil copies nothing.
	Meta func(obj fsm.Value, body metav1.Object)
	// Create changes obj, a copy of the stored object, as the posted body asks ("binding"). nil forbids create. The API
	// first sets the body's creation timestamp to the time of the change. Errors must be apimachinery StatusErrors.
	Create func(obj fsm.Value, body runtime.Object) error
	// ReviewOnly says that the server answers what clients post ("token") and leaves the stored object unchanged.
	ReviewOnly bool
	// Evicts says that a POST asks to delete the object, if its disruption budget allows that ("eviction").
	Evicts bool
	// Connect lists the verbs that open a stream ("log"), which the API forwards to the agent on the object's node. It is
	// nil if the subresource is not a stream.
	Connect []string
	// Beneath says that the paths below the subresource belong to the stream ("proxy").
	Beneath bool
	// Columns and Row make the table of a body, as a Kind's do. Without them the body is shown as it is.
	Columns []metav1.TableColumnDefinition
	Row     func(body fsm.Value, now time.Time) []any
	// Options makes an empty object of the query parameters that a stream takes; nil for none.
	Options func() runtime.Object
}

// Streams reports whether the subresource is a connection.
func (s Subresource) Streams() bool { return len(s.Connect) > 0 }

// GroupResource is the kind's name for authorization and in errors, for example "deployments.apps".
func (k *Kind) GroupResource() schema.GroupResource {
	return schema.GroupResource{Group: k.GVK.Group, Resource: k.Resource}
}

// GVR is the kind's place in URLs.
func (k *Kind) GVR() schema.GroupVersionResource {
	return k.GVK.GroupVersion().WithResource(k.Resource)
}

// Key is the store's key of one object of the kind.
func (k *Kind) Key(namespace, name string) fsm.Key {
	if !k.Namespaced {
		namespace = ""
	}
	return fsm.Key{Resource: k.StoredAs(), Namespace: namespace, Name: name}
}
