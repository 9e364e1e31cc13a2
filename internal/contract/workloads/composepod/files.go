package composepod

import (
	"slices"
	"strings"
)

const (
	// KeepFilesAnnotation marks a pod whose containers keep their writable layer and their image's VOLUMEs when they restart, for
	// the life of the pod. It does not apply to init containers or ephemeral containers.
	KeepFilesAnnotation = "holt.dev/keep-files"

	// SeedAnnotation lists pairs of volume names such as "data=seed", separated by commas. The first of each pair is a PVC, which
	// is filled once from the file SeedFile in the second.
	SeedAnnotation = "holt.dev/seed-volumes"
	// SeedFile is a tar archive that is compressed with gzip.
	SeedFile = "files.tar.gz"
	// MaxSeedSize is the largest size of that archive without the compression.
	MaxSeedSize = 64 << 20
)

// KeepsFiles reports whether the annotations have KeepFilesAnnotation.
func KeepsFiles(annotations map[string]string) bool {
	return annotations[KeepFilesAnnotation] == "true"
}

// SeedOf returns the name of the volume from which a volume is filled, or "".
func SeedOf(annotations map[string]string, volume string) string {
	pairs := strings.Split(annotations[SeedAnnotation], ",")
	i := slices.IndexFunc(pairs, func(pair string) bool { return strings.HasPrefix(pair, volume+"=") })
	if i < 0 {
		return ""
	}
	return strings.TrimPrefix(pairs[i], volume+"=")
}
