package kinds

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// The indexes of pushed images. Their values come from ManifestID.
const (
	// ByManifest finds the tags and the indexes that name a manifest.
	ByManifest = "manifest"
	// ByReferred finds the manifests whose subject is a manifest.
	ByReferred = "referred"
)

// ManifestID returns the index value that identifies a manifest.
func ManifestID(namespace, repository, digest string) string {
	return namespace + "/" + repository + "@" + digest
}

// ManifestKey is the key of an ImageManifest.
func ManifestKey(namespace, repository, digest string) fsm.Key {
	return fsm.Key{Resource: images.ManifestStore, Namespace: namespace, Name: images.ManifestName(repository, digest)}
}

func imageTag() *Kind {
	return &Kind{
		GVK:      images.Tags.GroupVersion().WithKind("ImageTag"),
		Resource: images.Tags.Resource, Singular: "imagetag",
		Namespaced:   true,
		New:          func() fsm.Value { return &images.Tag{} },
		NewList:      func() runtime.Object { return &images.List[images.TagSpec]{} },
		ValidateName: pathSegment,
		Validate: func(obj fsm.Value) field.ErrorList {
			s := obj.(*images.Tag).Spec
			return validatePushed(obj, images.TagName(s.Repository, s.Tag), s.Digest)
		},
		Indexes: map[string]fsm.IndexFunc{ByManifest: func(obj fsm.Value) []string {
			s := obj.(*images.Tag).Spec
			return manifestIDs(obj, s.Repository, s.Digest)
		}},
		Columns: []metav1.TableColumnDefinition{
			column("Image", "string", "The name for a pod."), ageColumn(), wide("Digest", "string", "The digest of the manifest."),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			s := obj.(*images.Tag).Spec
			return []any{images.Reference{Namespace: obj.GetNamespace(), Name: s.Repository, Tag: s.Tag}.String(), age(obj, now), s.Digest}
		},
	}
}

func imageManifest() *Kind {
	spec := func(obj fsm.Value) *images.ManifestSpec { return &obj.(*images.Manifest).Spec }
	return &Kind{
		GVK:      images.Manifests.GroupVersion().WithKind("ImageManifest"),
		Resource: images.Manifests.Resource, Singular: "imagemanifest",
		Namespaced:   true,
		New:          func() fsm.Value { return &images.Manifest{} },
		NewList:      func() runtime.Object { return &images.List[images.ManifestSpec]{} },
		ValidateName: pathSegment,
		Validate:     validateImageManifest,
		Indexes: map[string]fsm.IndexFunc{
			ByManifest: func(obj fsm.Value) []string { return manifestIDs(obj, spec(obj).Repository, spec(obj).Manifests...) },
			ByReferred: func(obj fsm.Value) []string { return manifestIDs(obj, spec(obj).Repository, spec(obj).Subject) },
		},
		Columns: []metav1.TableColumnDefinition{
			column("Size", "string", "The sum of the blobs, which other images may share."),
			column("Unused", "boolean", "Whether the image is going to be collected."), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			var size int64
			for _, b := range spec(obj).Blobs {
				size += b.Size
			}
			return []any{fmt.Sprintf("%.1f MB", float64(size)/1e6), !spec(obj).UnusedSince.IsZero(), age(obj, now)}
		},
	}
}

func manifestIDs(obj fsm.Value, repository string, digests ...string) (ids []string) {
	for _, digest := range digests {
		if digest != "" {
			ids = append(ids, ManifestID(obj.GetNamespace(), repository, digest))
		}
	}
	return ids
}

func validateImageManifest(obj fsm.Value) field.ErrorList {
	s := obj.(*images.Manifest).Spec
	if len(s.Blobs) == 0 || s.Blobs[0].Digest != s.Digest {
		return field.ErrorList{field.Required(field.NewPath("spec", "blobs"), "must begin with the manifest itself")}
	}
	var digests []string
	for _, b := range s.Blobs {
		digests = append(digests, b.Digest)
	}
	return validatePushed(obj, images.ManifestName(s.Repository, s.Digest), digests...)
}

// validatePushed checks the name and the digests, because servers look objects up by name and build file paths from
// digests.
func validatePushed(obj fsm.Value, name string, digests ...string) (errs field.ErrorList) {
	if obj.GetName() != name {
		errs = append(errs, field.Invalid(field.NewPath("metadata", "name"), obj.GetName(), "must be "+name))
	}
	for _, digest := range digests {
		if !images.IsDigest(digest) {
			errs = append(errs, field.Invalid(field.NewPath("spec"), digest, "must be a SHA-256 or SHA-512 digest"))
		}
	}
	return errs
}
