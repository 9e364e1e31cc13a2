package admission

import "k8s.io/apimachinery/pkg/util/validation"

// maxAnnotations bounds the bytes of one request's audit annotations.
const maxAnnotations = 512 << 10

// Annotations are the additions of admission to a request's audit event. The zero value is empty.
type Annotations struct {
	Values map[string]string
	size   int
}

// Add sets an annotation. It drops an annotation that has an invalid key or does not fit.
func (a *Annotations) Add(key, value string) {
	size := a.size + len(key) + len(value)
	if size > maxAnnotations || a.Values[key] == value || len(validation.IsQualifiedName(key)) > 0 {
		return
	}
	if a.Values == nil {
		a.Values = map[string]string{}
	}
	a.Values[key] = value
	a.size = size
}
