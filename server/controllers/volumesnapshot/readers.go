package volumesnapshot

import (
	"maps"
	"slices"

	"github.com/holt-project/holt/fsm"
)

// readers remembers which plans have read an object, because custom objects have no indexes. The zero value is ready.
type readers struct {
	byObject map[fsm.Key]map[fsm.Key]bool
	byReader map[fsm.Key][]fsm.Key
}

func (r *readers) add(object, reader fsm.Key) {
	if r.byObject == nil {
		r.byObject = map[fsm.Key]map[fsm.Key]bool{}
		r.byReader = map[fsm.Key][]fsm.Key{}
	}
	if r.byObject[object] == nil {
		r.byObject[object] = map[fsm.Key]bool{}
	}
	r.byObject[object][reader] = true
	r.byReader[reader] = append(r.byReader[reader], object)
}

func (r *readers) forget(reader fsm.Key) {
	for _, object := range r.byReader[reader] {
		delete(r.byObject[object], reader)
		if len(r.byObject[object]) == 0 {
			delete(r.byObject, object)
		}
	}
	delete(r.byReader, reader)
}

// of returns the readers of an object, and those of its whole resource.
func (r *readers) of(object fsm.Key) []fsm.Key {
	return slices.AppendSeq(slices.Collect(maps.Keys(r.byObject[object])), maps.Keys(r.byObject[fsm.Key{Resource: object.Resource}]))
}
