package kinds

import (
	"reflect"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// preparer implements Kind.Prepare for a kind with a spec, a status, or both.
type preparer[T fsm.Value] struct {
	// spec returns the fields whose changes increment the generation. It is nil for a kind without a generation.
	spec func(T) any
	// initStatus sets the status of a new object, and keepStatus copies it from the stored object on update. Both are nil
	// for a kind without a status.
	initStatus func(T)
	keepStatus func(obj, old T)
}

// prepare is the function to use as Kind.Prepare. before is nil on create.
func (s preparer[T]) prepare(value, before fsm.Value) {
	obj := value.(T)
	if before == nil {
		if s.spec != nil {
			obj.SetGeneration(1)
		}
		if s.initStatus != nil {
			s.initStatus(obj)
		}
		return
	}
	old := before.(T)
	if s.keepStatus != nil {
		s.keepStatus(obj, old)
	}
	obj.SetGeneration(old.GetGeneration())
	if s.spec == nil {
		return
	}
	// Most updates leave the spec identical, and reflect.DeepEqual detects that several times faster than semantic
	// equality.
	a := s.spec(obj)
	b := s.spec(old)
	if !reflect.DeepEqual(a, b) && !equality.Semantic.DeepEqual(a, b) {
		obj.SetGeneration(old.GetGeneration() + 1)
	}
}

// statusSubresource returns a "status" subresource. The request body is a whole object, of which only the status and some
// metadata are used. take copies the status from body to obj and validates it.
func statusSubresource[T fsm.Value](gvk schema.GroupVersionKind, newBody func() fsm.Value, take func(obj, body T) field.ErrorList) Subresource {
	sub := statusOnlySubresource(gvk, newBody, take)
	sub.Meta = copyMeta
	return sub
}

// copyMeta copies labels, annotations, finalizers and owners. For most kinds, a status update may change these too.
func copyMeta(obj fsm.Value, body metav1.Object) {
	obj.SetLabels(body.GetLabels())
	obj.SetAnnotations(body.GetAnnotations())
	obj.SetFinalizers(body.GetFinalizers())
	obj.SetOwnerReferences(body.GetOwnerReferences())
}

// statusOnlySubresource is like statusSubresource, but ignores the metadata in the body. It does not report errors that
// the stored status already had.
func statusOnlySubresource[T fsm.Value](gvk schema.GroupVersionKind, newBody func() fsm.Value, take func(obj, body T) field.ErrorList) Subresource {
	return Subresource{
		GVK: gvk,
		New: func() runtime.Object { return newBody() },
		Get: func(obj fsm.Value) (runtime.Object, error) { return obj, nil },
		Update: func(obj fsm.Value, body runtime.Object) field.ErrorList {
			// take replaces fields of obj, so a shallow copy keeps the stored values.
			stored := reflect.New(reflect.TypeOf(obj).Elem())
			stored.Elem().Set(reflect.ValueOf(obj).Elem())
			errs := take(obj.(T), body.(T))
			return newErrors(errs, func() field.ErrorList {
				old := stored.Interface().(T)
				return take(old.DeepCopyObject().(T), old.DeepCopyObject().(T))
			})
		},
	}
}

func oneOf[T ~string](path *field.Path, value T, allowed ...T) field.ErrorList {
	if sets.New(allowed...).Has(value) {
		return nil
	}
	return field.ErrorList{field.NotSupported(path, value, allowed)}
}

func invalid(path *field.Path, value any, messages []string) field.ErrorList {
	var errs field.ErrorList
	for _, message := range messages {
		errs = append(errs, field.Invalid(path, value, message))
	}
	return errs
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func setDefaultPointer[T any](field **T, value T) {
	if *field == nil {
		*field = &value
	}
}

// count is a field that must not be negative, with its path.
type count struct {
	path  *field.Path
	value int32
}

func nonNegative(counts ...count) field.ErrorList {
	var errs field.ErrorList
	for _, c := range counts {
		errs = append(errs, apivalidation.ValidateNonnegativeField(int64(c.value), c.path)...)
	}
	return errs
}

func atMost(limit int32, message string, counts ...count) field.ErrorList {
	var errs field.ErrorList
	for _, c := range counts {
		if c.value > limit {
			errs = append(errs, field.Invalid(c.path, c.value, message))
		}
	}
	return errs
}

// Placeholders for table cells: unknown for a value that is not reported, and none for a value that does not exist.
const (
	unknown = "<unknown>"
	none    = "<none>"
)

// column returns a column that kubectl always shows.
func column(name, kind, description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: name, Type: kind, Description: description}
}

// wide returns a column that kubectl shows only with -o wide.
func wide(name, kind, description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: name, Type: kind, Description: description, Priority: 1}
}

func ageColumn() metav1.TableColumnDefinition {
	return column("Age", "string", metav1.ObjectMeta{}.SwaggerDoc()["creationTimestamp"])
}

// age formats the time since an object was created, for example "5m".
func age(obj fsm.Value, now time.Time) string { return since(obj.GetCreationTimestamp().Time, now) }

func since(then, now time.Time) string {
	if then.IsZero() {
		return unknown
	}
	return duration.HumanDuration(now.Sub(then))
}

// createdAt returns the column for kinds that have no table of their own in Kubernetes. createdCell fills it.
func createdAt() metav1.TableColumnDefinition {
	return column("Created At", "date", metav1.ObjectMeta{}.SwaggerDoc()["creationTimestamp"])
}

func createdCell(obj fsm.Value) string { return obj.GetCreationTimestamp().UTC().Format(time.RFC3339) }

func orNone(text string) string {
	if text == "" {
		return none
	}
	return text
}
