package image

import (
	"context"
)

// Importing is a Store with an import directory. Archives that are added while the agent runs are found at the next pull.
type Importing struct {
	*Store
	// Dir is the import directory. It may be empty.
	Dir string
}

// Pull checks the import directory before it asks a registry.
func (i Importing) Pull(ctx context.Context, ref string, auth Auth) (Image, error) {
	if i.Dir != "" {
		// Ignore import errors: a damaged archive may hold an unrelated image, so the registry's error is more useful.
		_ = i.ImportDir(ctx, i.Dir)
		// Only an imported image can skip the pull. For others, the registry may have moved the tag or may reject auth.
		if img, ok := i.imported(ref); ok {
			return img, nil
		}
	}
	return i.Store.Pull(ctx, ref, auth)
}
