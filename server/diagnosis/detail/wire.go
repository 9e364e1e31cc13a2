package detail

import (
	"time"

	"github.com/holt-project/holt/internal/holtapi/fielddiff"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

// Detail describes an app.
type Detail struct {
	// Diagnosis is that of the workload, with the findings of its Services and routes.
	Diagnosis whyapi.Diagnosis `json:"diagnosis"`
	Hosts     []Hop            `json:"hosts"`
	Services  []Hop            `json:"services"`
	Volumes   []Hop            `json:"volumes"`
	// Pods has the unhealthy pods first, and Revisions the newest revision.
	Pods      []PodDetail `json:"pods"`
	Revisions []Revision  `json:"revisions"`
	// Omitted names the resources that the user may not list.
	Omitted []string `json:"omitted,omitempty"`
}

// Hop is a host, a Service or a claim.
type Hop struct {
	Object  string `json:"object"` // kind/name
	Name    string `json:"name"`
	Detail  string `json:"detail,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// PodDetail describes a pod.
type PodDetail struct {
	Name     string      `json:"name"`
	Summary  summary.Pod `json:"summary"`
	Revision int64       `json:"revision,omitempty"`
}

// Revision is a template that the app has had.
type Revision struct {
	Number  int64     `json:"number"`
	Created time.Time `json:"created"`
	Current bool      `json:"current,omitempty"`
	Images  []string  `json:"images"`
	// Fields are the changes of the template that an undo to this revision makes.
	Fields []fielddiff.Field `json:"fields,omitempty"`
	// Patch and PatchType are what kubectl rollout undo sends. The current revision and a paused Deployment have no patch.
	Patch     any    `json:"patch,omitempty"`
	PatchType string `json:"patchType,omitempty"`
}
