package dynamic

import (
	"encoding/json"

	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/admission"
)

// Bounds of the texts that webhooks and policies produce. Lengths are in bytes.
const (
	maxWarnings   = 32
	maxWarning    = 4 << 10
	maxMessage    = 5 << 10
	maxAnnotation = 10 << 10
	maxDenial     = 32 << 10
	maxQuoted     = 256
)

// warn adds a warning that fits into an HTTP header.
func warn(a *admission.Attributes, text string) {
	if text != "" && len(a.Warnings) < maxWarnings {
		a.Warn(plaintext.WithoutControls(plaintext.Truncate(text, maxWarning)))
	}
}

// annotateJSON adds value as an audit annotation. A value that cannot be encoded is left out.
func annotateJSON(a *admission.Attributes, key string, value any) {
	if data, err := json.Marshal(value); err == nil {
		a.Annotations.Add(key, string(data))
	}
}
