package image

import (
	"context"
)

// Importing is a Store with an import folder. An archive that was put there after the start is found at the next pull.
type Importing struct {
	*Store
	// Folder may be empty.
	Folder string
}

// Pull looks into the import folder before it asks a registry.
func (i Importing) Pull(ctx context.Context, ref string, auth Auth) (Image, error) {
	if i.Folder != "" {
		_ = i.ImportFolder(ctx, i.Folder) // a damaged archive may hold another image, so the caller gets the registry's error
		// Only an imported image ends the pull. A registry may have moved the tag, or may refuse these credentials.
		if img, ok := i.imported(ref); ok {
			return img, nil
		}
	}
	return i.Store.Pull(ctx, ref, auth)
}
