package limits

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// Prefix begins the Namespace's annotation that replaces a limit's default. The role admin cannot write its Namespace.
const Prefix = "limits.holt.dev/"

// Limit bounds one amount in a namespace.
type Limit struct {
	Name    string
	Default int64
	// Advice tells the namespace's users how to stay within the limit.
	Advice string
	// PerObject says that the limit holds for each object, and not for the namespace's sum.
	PerObject bool
	// Resources are the store's names of the objects that count, and Count returns one object's amount. Every server calls
	// Count for each write, so it must be quick. The limits of bytes have neither.
	Resources []string
	Count     func(obj any) int64
}

// In returns the limit for a Namespace with these annotations. It ignores an invalid annotation, which admission rejects
// anyway.
func (l *Limit) In(annotations map[string]string) int64 {
	if n, ok := parse(annotations[Prefix+l.Name]); ok {
		return n
	}
	return l.Default
}

// parse reads a quantity. It returns false unless the text is a whole number that is not negative and fits an int64.
func parse(text string) (int64, bool) {
	if text == "" || len(text) > 20 || strings.ContainsAny(text, "eE") { // a huge exponent takes long to parse
		return 0, false
	}
	q, err := resource.ParseQuantity(text)
	if err != nil {
		return 0, false
	}
	n := q.Value()
	return n, n >= 0 && q.CmpInt64(n) == 0
}

// Exceeded describes an amount beyond the limit, and what to do about it.
func (l *Limit) Exceeded(namespace string, amount, limit int64) error {
	return fmt.Errorf("exceeded the limit %s of the namespace %s (%d of %d): %s, or ask the cluster's operator to run "+
		"`kubectl annotate --overwrite namespace %[2]s %[6]s%[1]s=NUMBER`", l.Name, namespace, amount, limit, l.Advice, Prefix)
}

// CheckAnnotation returns an error for an annotation with Prefix that would have no effect.
func CheckAnnotation(key, value string) error {
	name, ours := strings.CutPrefix(key, Prefix)
	if !ours {
		return nil
	}
	var names []string
	for _, l := range All {
		names = append(names, l.Name)
	}
	for _, s := range Shares {
		names = append(names, s.Name)
	}
	if !slices.Contains(names, name) {
		return fmt.Errorf("the annotation %s does not match any limit: choose one of %s", key, strings.Join(names, ", "))
	}
	if _, ok := parse(value); !ok {
		return fmt.Errorf("the annotation %s has the value %q: use a whole number, such as 20000 or 512Mi", key, value)
	}
	return nil
}

var byResource = func() map[string][]*Limit {
	m := map[string][]*Limit{}
	for _, l := range All {
		for _, resource := range l.Resources {
			m[resource] = append(m[resource], l)
		}
	}
	return m
}()

// Counting returns the limits that count objects of the resource, apart from their bytes. The result must not be changed.
func Counting(resource string) []*Limit { return byResource[resource] }

// ObjectOverhead is added to each object's encoded size, as in the store's own bound.
const ObjectOverhead = 256

// BytesOf returns the limit for the size of the resource's objects. There are three, so a namespace that is full of Secrets or
// Events still replaces its pods, and still gets the Events that say why a write failed.
func BytesOf(resource string) *Limit {
	switch resource {
	case "events":
		return eventBytes
	case "pods", "endpoints", "endpointslices.discovery.k8s.io":
		return podBytes
	}
	return otherBytes
}

// Amounts is the fsm.Amounts of all limits that are sums.
func Amounts(resource string, obj any, size int, add func(sum string, amount int64)) {
	add(BytesOf(resource).Name, int64(size)+ObjectOverhead)
	for _, l := range byResource[resource] {
		if !l.PerObject {
			add(l.Name, l.Count(obj))
		}
	}
}
