package bootstrap

import (
	"context"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth/rbac/policy"
	"github.com/holt-project/holt/server/objects/writepath"
)

// ensureRoles restores what is missing from the default roles and bindings. It runs once in each term, so a rule that an
// administrator removes stays away until the next term.
func ensureRoles(ctx context.Context, objects systemObjects) error {
	var ops []fsm.Op
	for _, c := range policy.Missing(objects.view(), objects.key) {
		old := c.Old
		if old != nil && c.Again { // an immutable field differs, so delete and recreate the object
			op, err := writepath.DeleteOp(objects.kinds.Of(c.Object), old, nil)
			if err != nil {
				return err
			}
			ops = append(ops, op)
			old = nil
		}
		op, err := objects.putOp(old, c.Object)
		if err != nil {
			return err
		}
		ops = append(ops, op)
	}
	return objects.write(ctx, ops...)
}
