package storagemigration

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// Writer converts the objects of Rewrite changes to their storage version, and passes all changes on to Next.
type Writer struct {
	Kinds *kinds.Registry
	Next  controllers.Writer
}

// Write implements controllers.Writer. If a conversion fails, the changes of that resource fail and are planned again.
func (w Writer) Write(ctx context.Context, source string, changes []controllers.Change) []error {
	objects := map[string][]*kinds.CustomObject{}
	for _, ch := range changes {
		if ch.Verb == controllers.Rewrite {
			objects[ch.Resource] = append(objects[ch.Resource], ch.Object.(*kinds.CustomObject))
		}
	}
	failures := map[string]error{}
	for resource, list := range objects {
		failures[resource] = w.Kinds.ByStore(resource).Custom.Convert(ctx, list)
	}
	errs := make([]error, len(changes))
	var passed []controllers.Change
	var at []int // for each passed change, its index in changes
	for i, ch := range changes {
		errs[i] = failures[ch.Resource]
		if errs[i] != nil {
			continue
		}
		if ch.Verb == controllers.Rewrite {
			converted := objects[ch.Resource][0]
			objects[ch.Resource] = objects[ch.Resource][1:]
			if converted.APIVersion == ch.Object.(*kinds.CustomObject).APIVersion {
				errs[i] = fsm.ErrConflict // the CRD has changed since the plan, or is not served
				continue
			}
			ch.Object = converted
		}
		passed = append(passed, ch)
		at = append(at, i)
	}
	for j, err := range w.Next.Write(ctx, source, passed) {
		errs[at[j]] = err
	}
	return errs
}
