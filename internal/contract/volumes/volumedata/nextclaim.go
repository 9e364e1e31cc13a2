package volumedata

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// NextClaimAnnotation returns the key under which a Namespace holds a claim, as JSON, while a command deletes that claim and creates
// it again. The claim's name may be too long for a key.
func NextClaimAnnotation(name string) string {
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("volumes.holt.dev/next-claim-%x", hash[:8])
}

// NextClaims returns the claims that a Namespace holds, in the order of their keys.
func NextClaims(namespace *corev1.Namespace) (claims []*corev1.PersistentVolumeClaim) {
	for _, key := range slices.Sorted(maps.Keys(namespace.Annotations)) {
		next := &corev1.PersistentVolumeClaim{}
		if json.Unmarshal([]byte(namespace.Annotations[key]), next) == nil && key == NextClaimAnnotation(next.Name) {
			next.Namespace = namespace.Name
			claims = append(claims, next)
		}
	}
	return claims
}

// AnnotationsToFill returns the annotations of a claim that a command is about to create and fill, or nil. If a StatefulSet creates
// the claim first, it must copy them, or its pod would start on the empty volume.
func AnnotationsToFill(namespace *corev1.Namespace, claim string) map[string]string {
	var next corev1.PersistentVolumeClaim
	err := json.Unmarshal([]byte(namespace.Annotations[NextClaimAnnotation(claim)]), &next)
	if err != nil || next.Spec.VolumeName != "" || !ImportUnfinished(&next) {
		return nil
	}
	return next.Annotations
}
